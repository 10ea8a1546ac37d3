package findings

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"holdfast/internal/mqtt/mqttlog"
)

// MQTTLeftQueue is the queue of an absent client whose ID has a second session. One of the two is the separate session of a
// stranger, who may be the same device.
type MQTTLeftQueue struct {
	MQTTQueue
	Owner string // the user whose messages wait
	Other MQTTClient
}

func (m *MQTT) leftBehindFinding() Finding {
	first := slices.MinFunc(m.LeftBehind, func(a, b MQTTLeftQueue) int {
		return cmp.Or(CompareAbsences(a.MQTTQueue, b.MQTTQueue), compareClients(&a.Other, &b.Other))
	})
	f := Finding{Kind: MQTTLeftBehind, Account: m.Account, Since: first.AbsentSince.Truncate(time.Second)}
	f.Cause = fmt.Sprintf("%s%s is absent with %s, and a client with that ID has got the other session %.200q",
		first.Title(), m.where(), counted(first.Messages, "waiting message"), first.Other.Client)
	if more := len(m.LeftBehind) - 1; more > 0 {
		f.Cause += "; `holdfast sessions` lists " + counted(uint64(more), "more such session")
	}
	f.Remedy = "if two devices have that ID, give each its own; one device needs only one session" +
		m.howToDelete(&first.MQTTClient) + "; to give these messages to the device, "
	if mqttlog.IsSeparate(first.Other.Client) && first.Other.User == first.Owner { // that user gets its separate session
		f.Remedy += "delete its other session while that is empty, reconnect it, and make it subscribe again"
	} else {
		f.Remedy += fmt.Sprintf("connect it once as the user %.100q, at a member of this release; add that user again if it is gone", first.Owner)
	}
	return f
}
