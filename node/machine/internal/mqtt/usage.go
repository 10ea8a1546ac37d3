package mqtt

import "holdfast/node/machine/internal/command"

// CountBridgeState notes that one of the two streams stores a message with mqttlog.BridgeState.
func (r *Registry) CountBridgeState() {
	r.bridgeStates++
	r.all.touch(r)
}

// HasData reports whether the account has a device's session, or has ever stored a message. The sessions and the states of
// bridges do not count, because an empty cluster would get them from its files.
func (r *Registry) HasData() bool {
	var stored uint64
	for _, stream := range [...]command.Incarnation{r.QueueStream, r.RetainedStream} {
		if messages := r.all.streams.Messages(stream); messages != nil {
			stored += messages.LastSeq()
		}
	}
	return stored != r.bridgeStates || len(r.sessions) > len(r.bridges)
}
