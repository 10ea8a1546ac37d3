package admin

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// Losses describes the messages that the cluster has given up, because no member had a good copy. It
// covers the time since the operator last cleared the alarm.
type Losses struct {
	// Index is the log index of the latest loss, or 0 if there is none.
	Index    uint64 `json:"index"`
	Messages uint64 `json:"messages"`
	// Copies counts the republished or delivered messages that another stream had yet to store.
	Copies  uint64         `json:"copies"`
	Streams []StreamLosses `json:"streams"` // the first 64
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
	// first 16 of them, but not in a Status, which anybody may read and which goes into bug reports.
	Outdated uint64   `json:"outdated,omitempty"`
	Subjects []string `json:"subjects,omitempty"`
}

// SequenceRange includes both of its ends.
type SequenceRange struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}

// An alarm names so many streams, and so many ranges of each.
const alarmStreams, alarmRanges = 3, 5

func (l *Losses) summary() string {
	text := "corruption has destroyed " + counted(l.Messages, "message", "messages")
	if l.Copies > 0 {
		text += " and " + counted(l.Copies, "copy for another stream", "copies for other streams")
	}
	return text
}

func (l *Losses) alarm() string {
	var parts []string
	for i := range min(len(l.Streams), alarmStreams) {
		parts = append(parts, l.Streams[i].describe(alarmRanges))
	}
	if len(l.Streams) > alarmStreams {
		parts = append(parts, "and more streams")
	}
	return fmt.Sprintf("%s (%s): check the disks; `holdfast losses` has the details, and `holdfast losses --clear` ends this alarm", l.summary(), strings.Join(parts, "; "))
}

func (s *StreamLosses) describe(maxRanges int) string {
	var ranges []string
	for _, r := range s.Sequences[:min(len(s.Sequences), maxRanges)] {
		if r.First == r.Last {
			ranges = append(ranges, fmt.Sprint(r.First))
		} else {
			ranges = append(ranges, fmt.Sprintf("%d-%d", r.First, r.Last))
		}
	}
	text := fmt.Sprintf("stream %q of account %s: sequence %s", s.Name, s.Account, strings.Join(ranges, ", "))
	if s.Incomplete || len(s.Sequences) > maxRanges {
		text += " and more"
	}
	if s.Outdated > 0 {
		text += ", with the newest message of " + counted(s.Outdated, "subject", "subjects")
	}
	return text
}

// String lists everything that is known about the losses.
func (l *Losses) String() string {
	if l.Index == 0 {
		return "no messages were declared lost\n"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s:\n", l.summary())
	unlisted := l.Messages + l.Copies
	for i := range l.Streams {
		s := &l.Streams[i]
		unlisted -= s.Messages + s.Copies
		fmt.Fprintf(&b, "  %s\n", s.describe(len(s.Sequences)))
		for _, subject := range s.Subjects {
			fmt.Fprintf(&b, "      %q has only older messages left\n", subject)
		}
	}
	if unlisted > 0 {
		fmt.Fprintf(&b, "  and %d in further streams\n", unlisted)
	}
	return b.String()
}

func fetchLosses(monitor string) (*Losses, error) {
	if _, err := fetchLevels(monitor); err != nil {
		return nil, err
	}
	raw, err := callMonitor(monitor, http.MethodGet, "/losses", nil)
	if err != nil {
		return nil, err
	}
	var losses Losses
	if json.Unmarshal(raw, &losses) != nil {
		return nil, notAMonitor(monitor, "its response is not a list of losses")
	}
	return &losses, nil
}

// PrintLosses asks a node's monitor for the declared losses, and prints them.
func PrintLosses(w io.Writer, monitor string) error {
	losses, err := fetchLosses(monitor)
	if err == nil {
		_, err = io.WriteString(w, losses.String())
	}
	return err
}

// RequestClearLosses ends the alarm about the losses that confirm has seen and accepted.
func RequestClearLosses(w io.Writer, monitor string, confirm func(risk string) bool) error {
	losses, err := fetchLosses(monitor)
	if err != nil {
		return err
	}
	response := []byte(losses.String())
	if losses.Index != 0 {
		if !confirm(losses.String() + "The alarm will end on all members, and the cluster will forget this list.") {
			return ErrDeclined
		}
		if response, err = callMonitor(monitor, http.MethodPost, "/losses/clear", url.Values{"index": {strconv.FormatUint(losses.Index, 10)}}); err != nil {
			return err
		}
	}
	_, err = w.Write(response)
	return err
}

// RequestGiveUp has the messages declared lost whose repair waits for the named members, if confirm accepts
// the node's description of the effect and the risk.
func RequestGiveUp(w io.Writer, monitor, without string, confirm func(risk string) bool) error {
	if _, err := fetchLevels(monitor); err != nil {
		return err
	}
	return runCommand(w, monitor, "/losses/give-up", url.Values{"without": {without}}, confirm)
}

// GiveUpPlan describes the effect and the risk of giving up that many entries.
func GiveUpPlan(entries int, absent []string) string {
	return fmt.Sprintf("The unreadable messages in %s will count as deleted, and their readers will go on. An alarm will name them.\n"+
		"RISK: %s may still have them. A member that returns deletes its good copies too.\n", corruptEntries(uint64(entries)), strings.Join(absent, ", "))
}
