// Package bus attaches this process to the NATS server that it embeds, as a
// leaf node of that server.
//
// A client connection could not do it: a JetStream delivery reaches the
// subscription of a client's inbox but shows the subject of the stream. The
// server rewrites the subject only for what comes from a leaf, a route or
// itself, when the reply has the form $JS.ACK.…@<subject>; it does so at the
// last hop, also across routes.
//
// # Attaching
//
//  1. Listen opens a loopback port and draws a random credential.
//  2. Remote goes into the options of the server, the server is started and
//     dials us. Nobody without the credential gets further than INFO. The
//     server's own leaf node listener and its authorization are not touched.
//  3. Attach waits until the connection is registered with the account, lifts
//     the denies that the server puts on every leaf ($JS.API.>, $KV.>, $OBJ.>)
//     from this one connection, and tests itself: the server publishes on a subject
//     of the JetStream API, which has to arrive over the link. Otherwise Attach fails,
//     because the same failure would later show only as silence.
//  4. When the connection is lost, the server dials again after its
//     LeafNode.ReconnectInterval, and the link repeats step 3 and subscribes to
//     all that it was subscribed to. What was not yet written is thrown away.
//
// A link can also join a server that runs: Dial and Await then replace steps 2 and 3. An attached
// link is exempt from the limits of its account, except that it counts as a leaf connection.
//
// # Who calls what
//
// One goroutine, the owner, subscribes and unsubscribes, and calls SetEntry, Publish,
// Deliver, Fence, Flush, Pending, Others, Watch, Unwatch and Heard; none of them blocks
// on the network. It flushes now and then even when it has nothing to send.
// Everything takes effect in the order of these calls, with Flush at the
// latest. Only responses with the status 429 yield to later messages (busy.go).
// Options.Handler and Refuse are called by a reading goroutine, one at a
// time, and must not block. Handler may act as the owner for a moment, if it excludes the
// owner's goroutine meanwhile and neither moves nor closes the link. The rest may be called by anyone.
//
// The reader never waits for the owner: while more than Options.MaxUnread bytes
// of chunks are not released, it refuses messages. The writer never makes the
// owner wait: beyond Options.MaxPending messages are dropped.
//
// # What a leaf is not given
//
//   - Its own messages, and those of the other links: they share a leaf cluster
//     name, and the server sends nothing back to the cluster it came from.
//     Republishing and sourcing between streams are not for this package.
//   - Service for queue groups: the server passes a message from a leaf only to
//     the queue groups that it names. The link learns of all groups from the
//     server's announcements and names those that match.
//
// # When a subscription is known
//
// A Fence after Subscribe tells that our own server knows: its clients reach
// the link from then on. The other servers learn of it over their routes at
// the same time, but nothing tells when: on one machine 0.25 ms after
// Subscribe in the median of 600, 2.6 ms at most (the fence: 0.22 and 2.5 ms).
// To be sure, subscribe to a marker subject behind it and ask every other node
// whether Interest in the marker is true: the subscriptions of one account
// take one route, in order. Until then, clients of other servers are told that
// there are no responders, and nats.go repeats a publish for half a second.
//
// The other way round there is no gap. A client that subscribes to an inbox
// and then sends a request is ahead of its request on every way to the link,
// so Interest in the inbox is true when the request arrives. That does not hold at
// another member, to which this one forwards the request. There Interest may even be true
// for somebody else's wildcard, so only [Link.ReachesServer] shows that the inbox is known.
//
// # When a subscription has ended
//
// The answer to a Fence after Unsubscribe is behind everything that the server
// will ever send for the subscription, whichever server it was published at.
//
// Unsubscribe has a gap of its own, in the server: a message for which the link
// was picked, and which is not queued for it at the moment of unsubscribing, is
// dropped. So members keep their local subscriptions when the leader changes.
//
// # Local subscriptions
//
// A local subscription gets the messages that enter the cluster at its own server: from
// a client, an import, a leaf node, a hub or a gateway. When every member makes the same
// one, a message reaches one member, and the messages of one connection keep their order.
//
// They use further connections, which the server dials like the first (see [Link.Remotes]):
//
//	connection  the server's role  its subscriptions are known to       exists
//	first       hub                everybody                            always
//	spoke       spoke              this server and its leaf nodes       with routes, or with Local.Private
//	entry       hub                everybody, if the member is an entry without routes, or with hubs or gateways
//
// Both use the same queue groups, so a message goes to one of them. A spoke without an entry has plain
// subscriptions instead, so a client or leaf node that joins a group takes nothing away from it (plain.go).
// Elsewhere the link evicts such a subscriber (intruders.go).
//
// A hub spreads the messages of a queue group over all uplinks that announce it, which would
// change their order. So one member should be the entry ([Link.SetEntry]). The entry also gets
// the messages of all servers on the subjects that cannot be local ([Local.Central]).
//
// The server maps no subject that arrives from a gateway. So the link subscribes to the aliases of
// the JetStream domain, and maps those messages itself ([Local.Gateways]).
//
// The server gives a subscription the imported messages of other accounts too, unmarked, and
// only one copy to each connection. Where that matters, the link subscribes in intakes
// instead ([Local.Intakes]), each with its own spoke and entry connection. A [Move]
// changes the intakes of an attached link.
//
// Nothing orders the connections but a Fence. A request may arrive before the link is told
// of its inbox, but its own server knows the inbox, so a response reaches the client.
//
// A local subscription does not get the messages of MQTT devices that the log has already ([LoggedMark]).
//
// # Callers
//
// A message does not say who has sent it. [Link.NameCallers] has the link find that out for the commands of
// restricted users, from the server's own record of the connection (callers.go). Such a command always enters the cluster at its
// own server, so it can overtake an earlier publish of its connection to a Central subject. [Link.NameOwner] marks the
// schedules of these users (schedules.go). A publish may acknowledge a job only if [Link.NameJobSender] has labelled it (jobs.go).
// A local subscription below [reserved.SendersPrefix] gives the publishes on a pattern a token of their sender (senders.go).
//
// # Bounds
//
// Any local process can connect to the loopback port. Until it has shown the credential,
// a connection has a buffer of 8 KiB and two seconds. A link keeps at most 64 such
// connections, and closes the oldest for a new one.
//
// A payload from the server is at most 64 MiB (MaxPayload, the largest max_payload
// that the server may have) and 64 KiB, a control line 1 MiB; a connection that sends
// more is closed. To the server, header and payload together are at most 96 MiB,
// whatever its max_payload is; subject, reply and queue groups
// together 1 KiB less than 16 times its max_control_line. An oversize message
// would cost the connection, so it is dropped, counted and logged; queue groups
// beyond that are left out, and so are subscriptions that are longer.
//
// # Costs
//
// For 128 bytes, reading and writing cost 0.1 to 0.2 µs of processor time a
// message and allocate nothing; the server's share is about ten times that (see
// the benchmarks). Flush writes to the server itself while there is room. A link has no
// timer: while it is idle, only the server's pings wake it, every two minutes.
//
// A connection begins as loopback TCP, because the server has no option for another dialer, and
// its in-process connections are for clients only. Once attached, it continues in memory (conn.go).
package bus
