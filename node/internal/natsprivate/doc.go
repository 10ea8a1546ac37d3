// Package natsprivate reaches the private fields and methods of the embedded NATS server that the node
// needs to follow its accounts and routes, and to shorten its links. The server stays unmodified, and has
// no public way to do these things.
//
// The compiler checks none of this. TestServerInternalsAreAsDeclared fails for
// another version of the server, and a field of another type causes a panic at its first use.
package natsprivate
