// Package roster knows where the other members are, and which cluster secret they have.
//
// During a change of the member list, a node connects with members that its own file does not name.
// So each node sends the addresses in its file to the members that it is linked with. The same
// report proves which secret the node has, and so tells when a rotation of the secret is complete.
// No rule of the protocol depends on a report.
//
// A [Roster] belongs to the event loop. The loop sends Report over each new link and after each
// reload, and passes the other members' reports to Receive.
package roster
