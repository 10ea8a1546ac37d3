package conversion

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
)

// Forecast finds what a conversion would lose. It counts as the conversion does, and changes nothing.
type Forecast struct {
	gatewayReader
	nextRetained, retainedWithoutTopic, retainedBytes uint64
}

// Forecast begins one with this member's state. Step must not be called once the Account's broker has retired.
func (a *Account) Forecast() *Forecast { return &Forecast{gatewayReader: newGatewayReader(a)} }

// Step does a bounded part of the work.
func (f *Forecast) Step() (isDone bool, err error) {
	f.beginStep()
	isDone = f.takeInventory() && f.countBacklogs(0) && f.countRetained()
	if f.obstacle != 0 {
		return false, errors.New("an MQTT session is corrupt on this node; try again when `holdfast status` shows that it is repaired")
	}
	return isDone, nil
}

func (f *Forecast) countRetained() (isDone bool) {
	return f.walk(mqttlog.GatewayRetained, &f.nextRetained, func(s *machine.Stream, stored machine.Stored) {
		if !hasTopic(s, stored.Seq, gatewayRetainedPrefix) {
			f.retainedWithoutTopic++
		}
		f.retainedBytes += queuedBytes(stored)
	})
}

// Losses describes each kind of loss. The last Step must have been done.
func (f *Forecast) Losses(capacity mqttlog.Capacity) (all []string) {
	if excess := f.excess(capacity.Limits); excess != "" {
		all = append(all, "sessions LOSE THEIR OLDEST MESSAGES: "+excess)
	}
	keepsOriginals := capacity.HostsOthers || len(f.inventory.kept) > 0
	copied := int64(min(f.inventory.bytes, capacity.Limits.Bytes) + f.retainedBytes)
	if needed := copied + copied/8; keepsOriginals && needed > max(capacity.FreeBytes, 0) { // see frontend.DiskBytes
		all = append(all, fmt.Sprintf("devices CANNOT CONNECT UNTIL THERE IS SPACE: the copies of their messages need %d bytes, but a store has only %d free",
			needed, max(capacity.FreeBytes, 0)))
	}
	if queued := f.inventory.withoutTopic; queued+f.retainedWithoutTopic > 0 {
		all = append(all, fmt.Sprintf("%d queued and %d retained messages CANNOT BE DELIVERED, because their topics have control characters",
			queued, f.retainedWithoutTopic))
	}
	var refused []string
	for _, id := range slices.Sorted(maps.Keys(f.inventory.backlogs)) {
		if len(id) > f.MaxClientIDBytes || !packet.IsClientID([]byte(id)) {
			refused = append(refused, id)
		}
	}
	if len(refused) > 0 {
		all = append(all, fmt.Sprintf("%d clients CANNOT CONNECT AGAIN, because their IDs have control characters or over %d bytes, such as %.40q",
			len(refused), f.MaxClientIDBytes, refused[:min(len(refused), maxNamed)]))
	}
	return all
}

// maxNamed bounds the sessions in a description.
const maxNamed = 10

// excess describes the sessions that are too long for their queues, or returns "".
func (f *Forecast) excess(limits mqttlog.Limits) string {
	longest := slices.SortedFunc(maps.Values(f.inventory.backlogs), func(a, b *backlog) int {
		return cmp.Or(cmp.Compare(b.messages, a.messages), cmp.Compare(a.clientID, b.clientID))
	})
	longest = slices.DeleteFunc(longest, func(b *backlog) bool { return b.messages == 0 })
	var messages uint64
	var tooLong []*backlog
	for _, b := range longest {
		messages += b.messages
		if !b.fits(limits) {
			tooLong = append(tooLong, b)
		}
	}
	switch {
	case len(tooLong) > 0:
		return fmt.Sprintf("a queue takes %d messages and %d bytes, but %s", limits.SessionMessages, limits.SessionBytes, describeBacklogs(tooLong))
	case messages > limits.Messages || f.inventory.bytes > limits.Bytes:
		return fmt.Sprintf("all queues together take %d messages and %d bytes, but the sessions have %d messages and %d bytes: %s",
			limits.Messages, limits.Bytes, messages, f.inventory.bytes, describeBacklogs(longest))
	}
	return ""
}

func (b *backlog) fits(limits mqttlog.Limits) bool {
	return b.messages <= limits.SessionMessages && b.bytes <= limits.SessionBytes
}

func describeBacklogs(all []*backlog) string {
	var parts []string
	for _, b := range all[:min(len(all), maxNamed)] {
		parts = append(parts, fmt.Sprintf("%q has %d messages with %d bytes", b.clientID, b.messages, b.bytes))
	}
	if len(all) > maxNamed {
		parts = append(parts, fmt.Sprintf("and so on for %d more sessions", len(all)-maxNamed))
	}
	return strings.Join(parts, ", ")
}
