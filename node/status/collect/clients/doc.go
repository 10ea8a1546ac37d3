// Package clients lists the NATS and MQTT clients of all members, and disconnects them. It also gathers their events and topics.
//
// Only its own member knows a connection, so a [Directory] asks the others through the mesh when somebody looks. Nothing is sent
// otherwise, and no rule of the protocol depends on these frames. Each member returns the first clients of a page, and the
// one that has asked merges them with the MQTT sessions of its own state.
// HTTP requests and leaf nodes are not listed, and bridges have no counters.
//
//	client.go     what a client is, and how the parts of one are merged
//	selection.go  which connections and sessions a page needs
//	local.go      the connections of this member
//	rates.go      their present rates
//	ranking.go    the clients of all accounts, the busiest first
//	directory.go  the pages of the list
//	questions.go  the questions to the other members
//	events.go     their events, which travel in the same way
//	untaken.go    the topics that their MQTT clients have published in vain
//	watched.go    the last values that their MQTT clients have published while somebody watches
package clients
