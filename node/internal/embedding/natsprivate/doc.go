// Package natsprivate reads and writes private fields of the embedded NATS server, by reflection. It also calls
// the private functions of linked.go. It is used only where the server has no public way;
// docs/internals/architecture.md gives the reasons.
//
// The compiler checks none of this. So fields.go declares the name and type of every field, and Check
// compares them with the server. Call Check before anything else. It cannot see that a field has got another
// meaning, so TestServerInternalsAreAsDeclared fails for another version of the server. And testdata/reviewed.txt has a
// hash of each function that the package links or imitates, so that an update names those to read again.
package natsprivate
