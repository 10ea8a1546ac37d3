package env

// LeafPeer is a hub or a leaf node.
type LeafPeer struct {
	Name                string
	MaxSend, MaxReceive int // bytes of header and payload
}

// leafBus is a Bus that knows of leaf connections; see bus.Link.
type leafBus interface {
	LeafPeer(subject string) (name string, maxSend, maxReceive int, ok bool)
}

// LeafPeer returns the hub or leaf node behind which a subject is subscribed to.
func (e *Env) LeafPeer(subject string) (peer LeafPeer, ok bool) {
	if bus, knows := e.ServerBus.(leafBus); knows {
		peer.Name, peer.MaxSend, peer.MaxReceive, ok = bus.LeafPeer(subject)
	}
	return peer, ok
}

// Unlisted reports whether a subscriber behind a hub or leaf node may have just gone; see bus.Link.
func (e *Env) Unlisted(subject string) bool {
	bus, knows := e.ServerBus.(interface{ Unlisted(subject string) bool })
	return knows && bus.Unlisted(subject)
}
