package mqttlog

// The kinds of feature.LiveCopies. A host keeps a copy of each stored NATS message whose publisher awaits no acknowledgement,
// until its connected sessions have had the message.
const (
	// ReplyTo has Reply, the reply subject of the next publish. No stream stores that subject.
	ReplyTo Kind = iota + 72
	// Recovered has a Recovery of From. Its Subscription has a filter if a shared subscription has counted the losses.
	Recovered
)

// Recovery takes back counted losses, because the client has got those messages from their copies.
type Recovery struct {
	Cause    Cause
	Messages uint64
	Index    uint64 // of the first entry that has counted any of them
}

// NeedsLiveCopies reports whether a member below that level cannot read the command.
func (c *Command) NeedsLiveCopies() bool { return c.Kind == ReplyTo || c.Kind == Recovered }
