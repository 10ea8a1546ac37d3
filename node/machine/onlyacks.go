package machine

import "holdfast/node/machine/internal/command"

// OnlyAcks reports whether a batch has acks of consumers or subscriptions, and no other change.
func OnlyAcks(batch []byte) bool { return command.OnlyAcks(batch) }
