// Package database parses the mosquitto.db of Mosquitto 1.6 to 2.1. It is pure: the caller reads the file.
//
//	15 bytes of magic │ 4 unused │ 4 of version │ chunks
//	a chunk: 4 bytes of kind │ 4 of length │ a C struct with its padding │ texts │ perhaps properties as in MQTT 5
//
// Numbers of 64 bits have the byte order of the machine that wrote them, and all others are big-endian. The file has no checksum
// and no mark at its end. So nobody can notice a changed payload, or a cut exactly between two chunks.
package database

import "holdfast/internal/mqtt/packet"

// Database is the content of a file.
type Database struct {
	Retained []*Message
	Sessions []*Session
	// IsFinal says that Mosquitto wrote the file when it stopped. Otherwise it may have taken more messages afterwards.
	IsFinal bool
	// HasUsers is false for Mosquitto 1.6, which saves no Session.User.
	HasUsers bool
}

// Message is a published message. Several deliveries may share it.
type Message struct {
	Number     uint64 // differs for each message, and usually rises with its arrival
	Topic      string
	Payload    []byte
	Properties *packet.Properties // without the expiry; may be nil
	QoS        byte
	Retain     bool
	ExpiresAt  int64 // Unix seconds; 0 for never
	Publisher  Publisher
}

// Publisher is the origin of a message.
type Publisher struct {
	ClientID, User string
	Port           int // of its listener; 0 for a bridge or the broker itself
}

// Session is the state of one client ID.
type Session struct {
	ClientID string
	// User is reliable only if all clients had to log in. Mosquitto 2.0.11 gives an anonymous one the name of the session before it.
	User          string
	ExpirySeconds uint32 // as in MQTT 5
	ExpiresAt     int64  // Unix seconds; 0 if the expiry has not begun
	Subscriptions []Subscription
	// Queue has the messages for the client, in their order.
	Queue []Delivery
	// Released has the packet IDs for which the client is owed a PUBREL.
	Released []uint16
	// Held has the client's own messages with QoS 2 that await their PUBREL. No subscriber has got them yet.
	Held []Delivery
}

// Subscription is a topic filter with its options.
type Subscription struct {
	Filter                     string
	ID                         uint32
	QoS                        byte
	NoLocal, RetainAsPublished bool
}

// Delivery is a message between the broker and one client.
type Delivery struct {
	Message        *Message
	SubscriptionID uint32
	PacketID       uint16 // 0 unless the client may know it
	QoS            byte
	Retain         bool
}
