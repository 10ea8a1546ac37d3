// Package readers serves readers: the temporary consumers without acks that clients use to watch and list keys,
// to get objects and to replay streams. A reader is in no log entry. It lives on one member, its host, as a
// cursor into that member's applied state (machine.Cursors). Package consume delivers its messages.
//
// # Creation
//
//	client ── origin ══ request ══► leader: barrier, checks, reserves the name
//	client ◄─ origin ◄══ grant ════ leader
//
// The request goes to the leader like any other, so it keeps its place among the client's messages, and one member
// decides on names and limits. After a barrier, the leader hands the request back with a grant. The grant names the
// leader's applied index. The origin opens the cursor once it has applied that index, and responds. So a reader sees
// all that was acknowledged before its request. An origin that lags sends the request again with [DeclinedHeader],
// and the leader then hosts the reader. [Service.Fits] says which consumers are readers.
//
// # The directory
//
// Each host announces its readers to all members, with the next tick and when a link comes up. So every member
// can count them, charges their memory, and knows them when it becomes the leader. A member forgets the readers of
// a host when the link to it is lost. The leader then tells their clients, which create new readers (lost.go). At a
// planned stop a member saves the inboxes of all watchers, because the others may stop too.
//
// When a stream with readers stores a message, the leader tells the other members at once that they may apply it.
// A watcher at a follower would otherwise wait for the leader's next tick.
//
// # Requests for a reader
//
// The host serves the pull requests that enter the cluster there, and subscribes to flow control responses itself.
// All other requests go to the leader, which sends orders to the host (orders.go). An order after a barrier names
// the leader's applied index, so that an info or a pull request without waiting misses no acknowledged message.
//
// # A client that starts again
//
// The rule is that a reader delivers exactly the messages that its client has asked for, in order, or the client gets an
// error. The clients forget a part of what they have asked for when they replace a consumer. restart.go says
// what follows from that. The start that a request names is never changed.
//
// # A host that may be stale
//
// A host with readers passes a barrier every second. If that takes too long, it suspends them: it sends no
// heartbeat and recalls the pull requests, as a leader does that is cut off. They continue once a barrier passes.
// If a leader is known all the while, the host lags. It then ends its readers, so that they move to the leader.
// A member without a leader closes the connections of watchers, once in an outage (cutoff.go).
//
// # What the caller owes
//
// In any role, the caller calls Flush after each round, Tick, Observe for the events of every entry, and Barriered.
// It passes on the calls of frontend.Correspondent and frontend.Returnee, pull requests and flow control responses.
// It calls Follow when the node stops leading. All calls come from the front end's goroutine.
package readers
