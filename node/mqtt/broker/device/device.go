// Package device is the contract between the MQTT broker and the code that has sockets and the NATS server.
//
//	socket ── Input ──► broker ── Link.Send ──► socket
//	NATS   ── Input ──►        ── Link.Route, Router.Route ──► NATS
//
// The broker runs on the node's loop. So no method of a [Link] or a [Router] may wait for a socket, for a slow NATS
// client or for the loop, and none may call the broker.
package device

import "holdfast/internal/mqtt/packet"

// ConnectionBytes is Link.MemoryBytes for a connection that is not known to take less.
const ConnectionBytes = 20 << 10

// Link is the connection of a device that has logged in. It must be comparable.
type Link interface {
	// Login describes the connection. The result does not change, but a later call may return other limits.
	Login() *Login
	// MemoryBytes returns what the idle connection takes of the memory budget, with its socket and its login.
	MemoryBytes() int64
	// RateLimit returns the limit that the operator has set for the connection's messages.
	RateLimit() RateLimit
	// System returns the source of the topics below $SYS/broker, or nil if the connection does not get them.
	System() System

	// AssignID gives the Link the client ID that the broker has chosen. A rate limit may depend on it.
	AssignID(clientID string)
	// Subscribed and Unsubscribed keep the connection's subscriptions up to date in the reports of the NATS server.
	Subscribed(pattern, group string)
	Unsubscribed(pattern, group string)

	// Resolve returns the subject that a publish has after the mappings of the account, and whether the user may
	// publish it. A true result may use up a response that the user was allowed.
	Resolve(subject string) (mapped string, allowed bool)
	// MaySubscribe reports whether the user may subscribe to a NATS pattern. A last token > does not need its parent.
	// Group is the name of a shared subscription, or "".
	MaySubscribe(pattern, group string) bool
	// MayReceive reports whether the user may get a message now. It lets the user respond to a reply subject that is
	// not "", if the user's permissions allow responses.
	MayReceive(subject, group, reply string) bool

	// Admit reports whether the broker may send a message of that size now, because Links share their memory for large
	// messages. If not, an Input of kind Drained follows.
	Admit(messageBytes int) bool
	// Space returns after how many bytes the next Send must begin no further message. After 0, an Input of kind Drained follows.
	Space() (bytes int)
	// Send queues encoded packets, and does not keep the slice. If it returns true, the socket is far behind. The broker
	// then sends no more messages until an Input of kind Drained.
	Send(packets []byte) (full bool)

	// ExpectResponse says that the device gets a request that may have overtaken the requester's subscription. The Link
	// routes a prompt response on that subject to all other servers.
	ExpectResponse(subject string)
	// Route publishes a message in NATS as this user, behind the earlier ones of the Link. Then it releases the cost.
	Route(m *Message, cost int)
	// Flush reports whether messages still wait for their routing. If so, an Input of kind Drained follows when they are routed.
	Flush() (waits bool)
	// Release reports that the broker has finished with packets of that cost; see [Input.Cost].
	Release(cost int)

	// Displace says that another connection takes the client ID over. It comes before the device can learn of that.
	Displace()
	// Close finishes the queued routing and tries to send the queued packets. Then it closes the socket and logs the
	// user out. It is the last call. Inputs of the Link may still arrive.
	Close()
}

// RateLimit is the limit of a connection, and the messages that have exceeded a limit since it began.
type RateLimit struct {
	PerSecond       int // 0 for none
	Slowed, Dropped uint64
}

// Login is what the port knows about a connection.
type Login struct {
	Account string // as the state machine knows it
	User    string // for operators; never a secret
	Address string // of the device
	// VerifiedUser is the name that a stream records as the sender. It is "" unless the device has proved who it is.
	VerifiedUser string
	// MaxPacketBytes is the largest packet that the port reads.
	MaxPacketBytes int
	// MaxSubscriptions is the limit of the user or its account, or 0 for none.
	MaxSubscriptions int
	// MaxInFlight is mqtt.max_ack_pending, or 0 if it is not set.
	MaxInFlight int
	// RejectsQoS2 is mqtt.reject_qos2_publish. The port enforces it, and the broker announces it.
	RejectsQoS2 bool
	// File is nil unless the connection has come through a listener of mqtt.include.
	File *FileTerms
}

// Message is a message in NATS form. Nobody changes it after it was handed over.
type Message struct {
	Subject, Reply  string
	Header, Payload []byte // Header is a whole header block, or empty
	// Logged is for routing. The log has the message already, so this account's streams and brokers must not take it again.
	Logged bool
	// IsOutside says that a Heard message has come from another cluster.
	IsOutside bool
	// IsDelivery says that a push consumer has sent a Heard message. The Subject is the consumer's deliver subject.
	IsDelivery bool
}

// ForQueues is the group of [Router.Listen] in which a leader gets the messages with QoS 1 or 2 that its log lacks, and their copies
// below natsmap.CopyPrefix. Such an interest counts as no responder. No shared subscription has this name.
// A message that also matches an interest with the group "" arrives only once, and with that group.
const ForQueues = "/"

// Router is the attachment of one account's broker to the NATS server of its node.
type Router interface {
	// Listen begins or ends the interest in a NATS pattern, whose last token > also matches its parent. The interest is
	// in force at this server when Listen returns. The caller begins each pair of pattern and group at most once.
	//
	// With the group "", a message arrives as one Input, however many patterns match it. These messages do not arrive:
	// those that a Link of this node and account has routed, Logged ones of this cluster and account, and the deliveries
	// of JetStream consumers, unless a pattern is their deliver subject.
	//
	// With another group, a message arrives at one member of those that listen to the same pattern and group. That
	// includes the messages of this node's Links, unless they are Logged.
	Listen(pattern, group string, listens bool)
	// Route publishes a message without a check of permissions or mappings, behind the earlier ones of the Router.
	Route(m *Message)
	// Flush reports whether routed messages may not have reached all servers of the cluster yet. If so, an Input of kind
	// Drained without a Link follows when they have.
	Flush() (waits bool)
	// Inbox returns a subject prefix below _INBOX that no other Router has. It ends with a dot.
	Inbox() string
	// HasSubscriber reports whether anybody may subscribe to a subject, at any server. That includes the interests of Listen.
	HasSubscriber(subject string) bool

	// ListenToPeers begins or ends the Inputs of kind RetainedByPeer. It may be repeated. The peers are the brokers and
	// gateways of other clusters.
	ListenToPeers(listens bool)
	// HasPeers reports whether any peer listens.
	HasPeers() bool
	// RetainAtPeers sends a retained message, behind the earlier ones. An empty payload removes it.
	RetainAtPeers(m *Message, qos byte)

	// GuardDevices keeps NATS clients from posing as devices, and filters from posing as responders. It may be repeated.
	GuardDevices()
	// Borders returns how the messages of other devices reach the account. The result may be a second old.
	Borders() Borders
}

// Borders describe the ways from other accounts and clusters.
type Borders struct {
	// HasCopies says that other clusters may send their copies below natsmap.CopyPrefix.
	HasCopies bool
	// Uncopied are the filters of the messages that arrive without such a copy, in ascending order.
	Uncopied []string
}

// Kind says what an Input reports.
type Kind uint8

// The kinds of Input. A Link's first Input is the Received one with its CONNECT.
const (
	Received       Kind = iota + 1 // Packet has arrived on Link
	Drained                        // Link can take messages again, or a Flush has ended
	Ended                          // nothing more is read from Link; the broker must still call Close
	Heard                          // Message has matched an interest of the Router
	RetainedByPeer                 // another cluster has retained Message, whose header has its QoS
	Requested                      // only filters match the request Message of a NATS client; it has only its subjects here
	Restricted                     // after a reload, the user of Link has rights; see [Link.MemoryBytes]
)

// NoRespondersStatus begins the header of the response to a request that has reached nobody.
const NoRespondersStatus = "NATS/1.0 503"

// Input is one event for the broker of an account. The broker keeps its slices.
type Input struct {
	Kind Kind
	Link Link

	Packet packet.Packet
	// Cost is what the Packet counts against the read-ahead of its Link. The port stops reading while too much is not released.
	Cost int
	// IsExcess says that a rate limit has dropped this PUBLISH. Only its topic alias takes effect.
	IsExcess bool

	// Why says why a Link has Ended. A Reason other than Success is sent to a client of MQTT 5.
	Why packet.Error
	// DropsWill says that the user of an Ended link may no longer publish its will.
	DropsWill bool

	Message *Message
	// Pattern and Group name the interest of a Heard message, if it has a group. ForQueues has no Pattern.
	Pattern, Group string
	// WildHosts counts the brokers at which a filter that begins with a wildcard matches a Requested message. Any other
	// filter that matches is one of this broker.
	WildHosts int
}

// IsConnect reports whether the input is a CONNECT packet.
func (in *Input) IsConnect() bool { return in.Kind == Received && in.Packet.Type == packet.Connect }

// Service says whether the broker serves new MQTT connections. They wait until it does.
type Service uint8

// The values of Service.
const (
	Undecided  Service = iota // the node does not know the cluster's state yet
	Broker                    // it serves
	Converting                // the sessions of nats-server's MQTT gateway are being converted
)
