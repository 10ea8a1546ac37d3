// Package differential sends the same requests to a JetStream cluster of the
// embedded nats-server module and to a Holdfast cluster, and compares the
// answers field by field. Both run in the process of the test, three nodes
// each, so that a stream has three replicas on either side.
//
// A test is a script, see [compare]: it is played to each side, and writes
// down every answer that it gets. JetStream is asked once. It may answer before all
// its servers know, so the session waits for them after each change and subscription,
// and for a stream's replicas and consumers after each PubAck. A script waits for any
// other state that it needs. Holdfast is asked again only if its leader changed meanwhile.
//
// Under -short, a recording stands in for the JetStream cluster. After you change a script that is not marked as long,
// or the version of nats-server, renew it with `go test ./test/differential -short -record`.
//
// What no two servers answer alike (times, names of servers, the
// shape of the cluster) is left out. Every other difference fails the test, unless
// the script says with [session.known] that it is one that differences.md
// explains; a known difference that does not show fails as well, so that the
// document stays true.
//
// To add a case, write a test that calls compare, or a line in one of the tables.
package differential
