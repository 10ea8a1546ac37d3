package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/mqtt/mqttlog"
)

// MQTTLeftQueue is the queue of an absent client whose ID has a second session. One of the two is the separate session of a
// stranger, who may be the same device.
type MQTTLeftQueue struct {
	MQTTQueue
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
	if strings.Contains(first.Client, mqttlog.UserMark) {
		f.Remedy += "reconnect it with the user that the session names, at a member of this release"
	} else {
		f.Remedy += "let its present user read them, delete its other session while that is empty, and reconnect it"
	}
	return f
}
