// Package broker is the front end for MQTT 5, 3.1.1 and 3.1. It implements frontend.Frontend for one account, and is
// pure: one goroutine makes all calls, and package device has its ports.
//
// The rule: a device gets a PUBACK or a PUBREC only for a message that is committed, and so on the disks of a majority. That
// one commit stores it in the stream for its subject, retains it, and queues it for every session that outlasts its connection.
//
//	device ── host ══ forward ══ leader ── log ── every member's machine
//	           ▲                                          │
//	           └───────────────── events ─────────────────┘
//
// # The host
//
// Each member has a host, which serves that member's connections in any role. It turns packets into commands, and package
// forward applies each of them once and in order, also when the leader changes. The host learns the results from the events of
// its own machine. So its state is never behind a response that it has sent.
//
//	connect.go    a connection begins: the CONNECT, takeovers
//	strangers.go  a user without a claim to a session gets a session of its own
//	arrivals.go   a connect waits until it is known to fit into memory
//	redial.go     a connect waits for the packets of its predecessor
//	leave.go      it ends: the DISCONNECT, the will, timeouts
//	outage.go     without a leader, connections carry only QoS 0
//	pipeline.go   responses go out in the order of the requests
//	publish.go    a device's PUBLISH and PUBREL
//	qos0.go       a setting gives QoS 0 a twin in the log, for durable sessions
//	linger.go     those get QoS 0 until the log has their DISCONNECT
//	birth.go      a connected device does not stay "offline"
//	subscribe.go  SUBSCRIBE and UNSUBSCRIBE
//	match.go      which local connections get a message
//	share.go      which member of a shared subscription gets a message with QoS 0
//	responders.go a device that may not read a request is no responder
//	offers.go     those two ask the other hosts
//	order.go      QoS 0 keeps its order with wills and retained messages
//	barrier.go    NATS subscribers get a will before the device's next messages
//	deliver.go    sends a connection its messages, within its limits
//	laggards.go   a client that keeps up takes its space from those that do not
//	missed.go     counts the messages that a queue drops, and names the slow subscribers
//	overtake.go   QoS 0 does not wait for a client's acks
//	copies.go     a stream's limits take no live message from a connected session
//	identifiers.go a copy of a message for each subscription identifier
//	acks.go       the responses to those messages
//	retained.go   the retained messages for a new subscription
//	current.go    a new subscription ends with the current value
//	replies.go    the responses of NATS clients to a device's request, and those of devices
//	peers.go      the retained messages of other clusters
//	fileterms.go  the limits of a listener of mqtt.include
//	system.go     the topics below $SYS
//	claims.go     one connection for each client ID, without the log
//	reports.go    the losses and refusals that only this member has seen
//	untaken.go    a sample of the topics that nobody has taken
//	orders.go     an administrator deletes a session, or disconnects a client
//	view.go       what operators see: connections, why they have ended, retained and watched messages
//	traffic.go    the counters of a connection
//	outbox.go     the requests to the leader
//
// A message reaches a connection on exactly one of three paths:
//
//	the window   QoS 1 or 2 for a durable session, and every committed message for a shared subscription. The machine
//	             queues it, and the host sends the session's window.
//	the log      any other message that a device has published with QoS 1 or 2 or that a source feeds, and every will. Each host
//	             reads it from the entry that it applies, and queues it in RAM.
//	NATS         QoS 0, and the messages of NATS clients that no stream feeds to the machine.
//
// # The leader
//
// The leader admits commands, adds the copies of a message, and decides which connections need the log at all (leader*.go).
// It also has the clocks: it publishes the wills that are due, ends the sessions that have expired, and ends the connections of
// a host that has fallen silent. Package conversion brings the sessions of the NATS server's gateway (gateway.go), and package
// mosquittoimport those of Mosquitto (import.go). Both reach the leader only through leader_adapter.go.
//
// # Bridges
//
// Package bridging runs them. The file bridge.go gives each of their lines two connections without a socket. At a sole member,
// an incoming message with QoS 0 that nobody stores goes out live (readings.go).
//
// # What writes nothing
//
// Keep-alives, QoS 0 that is not retained, a connection without a will or a stored session, and the subscriptions and acks of
// such a connection. Subscribers' acks and retained QoS 0 wait for a later commit (leader_delay.go).
package broker
