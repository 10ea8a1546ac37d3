package nodestatus

import (
	"time"

	"holdfast/node/status/findings"
)

// RepairStatus describes the repairs of one member since its process started.
type RepairStatus struct {
	// Entries counts the repaired log entries, and Bytes their corrupt bytes. Last is the time of the latest repair.
	Entries uint64    `json:"entries"`
	Bytes   uint64    `json:"bytes"`
	Last    time.Time `json:"last,omitzero"`
	// DiskFailing is true after so many repairs that the member avoids leading.
	DiskFailing bool `json:"disk_failing,omitempty"`
	// Waiting counts the corrupt entries that are not repaired yet. Obstacle is "" while their repair makes
	// progress. Absent names the members that do not respond, and may have the last good copy.
	Waiting  int      `json:"waiting"`
	Obstacle string   `json:"obstacle,omitempty"`
	Absent   []string `json:"absent,omitempty"`
}

// Losses describes the messages that the cluster has given up, because no member had a good copy. It
// covers the time since the operator last cleared the alarm.
type Losses struct {
	// Index is the log index of the latest loss, or 0 if there is none.
	Index    uint64 `json:"index"`
	Messages uint64 `json:"messages"`
	// Copies counts the republished or delivered messages that another stream had yet to store.
	Copies  uint64         `json:"copies"`
	Streams []StreamLosses `json:"streams"` // the first 64
	// Gaps is set only for `holdfast losses`, which lists and clears both. A Status has a field of its own.
	Gaps []Gap `json:"gaps,omitempty"`
	// Consumers is also set only for that command. It has the first 1,000 consumers with losses, and MoreConsumers
	// counts the others. ConsumersIndex is the log index of the latest loss of them all.
	Consumers      []findings.ConsumerLosses `json:"consumers,omitempty"`
	MoreConsumers  int                       `json:"more_consumers,omitempty"`
	ConsumersIndex uint64                    `json:"consumers_index,omitempty"`
	// MQTT and MoreMQTT are the same for the losses and refusals of MQTT clients. ConsumersIndex covers them too.
	MQTT     []findings.MQTTLoss `json:"mqtt,omitempty"`
	MoreMQTT int                 `json:"more_mqtt,omitempty"`
	// Total is Status.TotalLoss, also only for that command. It has no log index.
	Total string `json:"total,omitempty"`
	// Untaken is set only for that command too, but is never cleared.
	Untaken []UntakenTopic `json:"untaken,omitempty"`
	// So are Skips, which has the status's findings about skipped messages, and MoreSkips, which counts those that it does not list.
	Skips     []Finding `json:"skips,omitempty"`
	MoreSkips int       `json:"more_skips,omitempty"`
}

// Latest returns the log index of the latest loss or gap, or 0 if there is none.
func (l *Losses) Latest() uint64 {
	if len(l.Gaps) == 0 {
		return max(l.Index, l.ConsumersIndex)
	}
	return max(l.Index, l.ConsumersIndex, l.Gaps[len(l.Gaps)-1].Index)
}

// StreamLosses describes the losses of one stream.
type StreamLosses struct {
	Account  string `json:"account"`
	Name     string `json:"name"`
	Messages uint64 `json:"messages"`
	Copies   uint64 `json:"copies"`
	// Sequences has at most 64 ranges. Incomplete says that further ones were lost.
	Sequences  []SequenceRange `json:"sequences"`
	Incomplete bool            `json:"incomplete,omitempty"`
	// Outdated counts how often a subject lost its newest message and kept an older one. Subjects has the
	// first 16 of them, but not in a Status, which goes into bug reports.
	Outdated uint64   `json:"outdated,omitempty"`
	Subjects []string `json:"subjects,omitempty"`
}

// SequenceRange includes both of its ends.
type SequenceRange struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}
