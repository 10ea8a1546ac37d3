// Package natsprivate reads and writes private fields of the embedded NATS server, by reflection. It also calls
// the private functions of linked.go. It is used only where the server has no public way.
//
// The compiler checks none of this. So fields.go declares the name and type of every field, and Check
// compares them with the server. Call Check before anything else. It cannot see that a field has got another
// meaning, so it also refuses any other version of the server. And testdata/reviewed.txt has a
// hash of each function that the package links or imitates, so that an update names those to read again.
//
// Give each new use its reason below. Add a function that you link or imitate to reviewed.txt with the hash 0, and the
// test prints the right hash.
//
// # Linked functions
//
//   - Two functions make the server dial a new link or route. The only public way is a reload, which disturbs the
//     clients.
//   - One gives the server a leaf connection that package sitegate has accepted.
//   - One lets the server decide on a login, after PasswordGuard has verified its password in the queue of package
//     passwords.
//   - One renews the users of a server with a callout, because a reload leaves them alone while the guard is in place.
//   - One does the handshake of a WebSocket.
//   - A [Record] logs a device in and out, maps its subjects, and checks its permissions.
//   - An [Injector] publishes a device's message without a second check. A response has only the permission to respond,
//     so the server keeps it from an imported JetStream API.
//   - An inspector that pauses a sender first flushes its earlier messages.
//   - A [Subscriber] subscribes for the devices of an account.
//
// The linker checks no signature. So a test compares each declaration with the server's source.
//
// # Private fields
//
// Each item names some fields, and says why the public API is not enough.
//
//   - The connection that a tunnel's message came from. A subscriber cannot tell the hub's messages from those of a
//     local client.
//   - The options in force, and the remotes. They change without a reload. A reload also refuses a new
//     max_subscriptions and new users in leafnodes, and closes the route to a former member.
//   - The table of accounts, and their expired state. Members get an account at different moments. A server must keep
//     the subscriptions that the others announce meanwhile, because they announce them once.
//   - Imports and mappings. Accountz needs a running server, and omits the order of wildcards. No method removes an
//     import, or imports a stream that is not exported. Without that, a stream would miss messages of overlapping
//     imports.
//   - The imports of the subscriptions of links and devices. A reload updates only those of clients. The node renews
//     just the outdated ones, because a renewal can miss a message in flight.
//   - The connection of a subscription, and the dialer of leaf nodes. Consumers share the window of the leaf connection
//     that they deliver across. The server discards the max_payload that a hub announces.
//   - The logins of leaf connections, and those in their handshake. A reload checks only clients again, and Leafz names
//     no users. A leaf node with a deleted user would stay connected.
//   - The passwords of the users in force. The server hashes every login at once, and all clients again in a reload. So
//     a verified password takes the place of its hash.
//   - A client's user, its denials and its cache of verdicts. No method shows the permissions of a JWT or a callout, or
//     adds [Denials] to them.
//   - The names of a leaf connection. A server replaces the old connection of a leaf node only if it holds both. Leafz
//     lacks the cluster and the remote account.
//   - The sender of a message, and its leaf targets. Rights depend on the caller. A service import would name it, but
//     gives every request of the account another reply subject and another path than the client's publishes.
//   - The table of clients, and a client's flags, login and allowed responses. An in-process connection has no
//     certificate, no address and the wrong connection type. So each device is a client record without a socket of its
//     own.
//   - The time that a publisher has waited for slow subscribers. Only the read loop of a socket resets it. Without a
//     reset, a device would get no back-pressure, and its burst would cut off a subscriber.
//   - The options reject_qos2_publish and downgrade_qos2_subscribe. The server parses them into private options.
//   - The subscriptions and the last activity of a device's record. One subscriber serves all devices of an account, so
//     /connz would show each device as idle and without subscriptions.
//   - The MQTT listener, and the handler of the WebSocket port. The node accepts devices itself. Without an MQTT port,
//     the server would admit the users of MQTT certificates at the NATS port without one. So the gateway starts with a
//     listener, which the node then seals.
//   - The INFO for leaf nodes, and a connection's round-trip time. The gate reads a site's lines, so it does the TLS
//     handshake itself. No method pings a leaf node.
//   - The reply subject and the header of a message. Permissions see only its subject. A response or a schedule would
//     write where the sender may not.
//   - The account and the permissions of a sender. A publish can acknowledge a job, and no method says whether its
//     client may publish that ack.
//   - The subscribers in a queue group, the users in force, and a client's denials. Permissions cannot keep an
//     administrator out of the group in which streams receive publishes. Other users are denied it once its name is
//     known, which may be after the server's start. RegisterUser would drop the filter of a client's wildcard
//     subscriptions.
//   - Pending responses. A pull through a chain of imports needs its client's inbox. Accountz copies the whole table
//     for each.
//   - An account's connections, and their limits. The node's links would use up the account's limits and be closed by
//     them, and responses would be capped at max_payload.
//   - The server's own handlers of VARZ, JSZ, RELOAD and the like. They would respond too. A mapping can divert the
//     requests, but then the permissions of users would not apply to them. The handler of CONNS keeps the requests of
//     other servers.
//   - The handler and the counts for other servers' reports of leaf connections. A report of more leaf nodes than the
//     account's limit would make the server close its own links.
//   - The callback of the JWT directory. A push would be confirmed before the account has JetStream.
//   - The route listener, the INFO and the sockets of routes. A single node opens its route port when it gets
//     members, without a restart. A new lineage closes its routes to former members. A removed member takes its client
//     address out of the INFO and closes its routes, because a server gives the address only when a route comes up.
//   - The pings of a route. A will must reach all servers before its device publishes at another one. No method flushes
//     a route, and the subscribers of > would get a message that served as a marker.
//   - The routes that carry an account, and their subscriptions. A device's response must reach a server whose subscription
//     is still in flight. No method sends a message to a server that has announced no interest.
//   - The server at the other end of a route. A delivery must wait until that server has announced the inbox, and Routez
//     copies every subscription.
//   - A client's unsent bytes, its totals, its write deadline and its limit of subscriptions. Pulls are paced by the backlog
//     behind an inbox, and Connz cannot find that client. No method limits one client, or ends a write in progress.
//   - The names and counts of the open clients. Connz describes all connections at length, also for a page of a few.
//   - A sender's counts within one read, and its matched subscriptions. The server adds those counts only after the read, which
//     may take a slowed sender an hour. No method drops a message that the server is routing.
//   - The routes and leaf connections among a message's matches, and its subject in transit. A user's ack must not reach the
//     consumers of a linked cluster. A link's permissions apply to all senders, and a user's to all destinations.
//   - The queue of a client's writer. Only data makes a slowed sender that has gone respond with a reset, and no method sends any.
//   - A client's ping timer. A PING would reset the socket of a paused sender that has closed, and no option concerns one client.
//   - The socket of a link. Loopback TCP costs six system calls for each request.
//   - The JetStream flag in INFO. Clients read it to learn whether there is JetStream.
package natsprivate
