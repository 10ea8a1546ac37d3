package findings

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// MQTTLeftQueue is the queue of an absent client whose ID another user has presented. That stranger may be the same device.
type MQTTLeftQueue struct {
	MQTTQueue
	Stranger MQTTClient // with the ID of its own session
}

func (m *MQTT) leftBehindFinding() Finding {
	first := slices.MinFunc(m.LeftBehind, func(a, b MQTTLeftQueue) int {
		return cmp.Or(CompareAbsences(a.MQTTQueue, b.MQTTQueue), compareClients(&a.Stranger, &b.Stranger))
	})
	f := Finding{Kind: MQTTLeftBehind, Account: m.Account, Since: first.AbsentSince.Truncate(time.Second)}
	f.Cause = fmt.Sprintf("%s%s is absent with %s, and another user with that client ID has got the separate session %.200q",
		first.Title(), m.where(), counted(first.Messages, "waiting message"), first.Stranger.Client)
	if more := len(m.LeftBehind) - 1; more > 0 {
		f.Cause += "; `holdfast sessions` lists " + counted(uint64(more), "more such session")
	}
	f.Remedy = "if both are one device, let its new user read those messages, and reconnect it once its separate session is empty" +
		"; if they are two, give each its own client ID" + m.howToDelete(&first.Stranger) + m.howToDelete(&first.MQTTClient)
	return f
}
