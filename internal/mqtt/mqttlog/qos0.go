package mqttlog

// The flags of a publish with feature.QueuedQoS0. Both need Live, so that the entry decides who gets the message in which way.
const (
	// KeepsQoS0 also queues the message for the absent sessions that get it with QoS 0.
	KeepsQoS0 Flags = 1 << (iota + 22)
	// LacksSpace comes with KeepsQoS0 while the store is full. Those sessions count a loss instead.
	LacksSpace
)
