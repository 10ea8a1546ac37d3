package bridge

import (
	"fmt"
	"time"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/sites/sitereport"
)

// Status describes a bridge as the leader sees it. It has no secret.
type Status struct {
	Name      string `json:"name"`
	Account   string `json:"account"`
	ClientID  string `json:"client_id,omitempty"`
	Address   string `json:"address,omitempty"`
	Connected bool   `json:"connected"`
	// Checksum is that of the leader's settings, or 0 if its files lack the bridge.
	Checksum uint32 `json:"checksum,omitempty"`
	// Reason says why it is not connected. DownSeconds counts from this leader's last connection, or from its election.
	Reason      string `json:"reason,omitempty"`
	DownSeconds int64  `json:"down_seconds,omitempty"`

	// Backlog counts the messages that wait, without the dead letters. Held are those of the topics that the far side refuses.
	Backlog       uint64 `json:"backlog"`
	Held          int    `json:"held"`
	DeadLetters   int    `json:"dead_letters"`
	OldestSeconds int64  `json:"oldest_seconds"`
	// SpaceSeconds is how long the queues' free space lasts if the backlog grows as it has so far. It is nil without such a rate.
	// It ignores the limits of the streams that hold the backlog.
	SpaceSeconds *int64 `json:"space_seconds,omitempty"`
	// MayOverwrite is set while the bridge waits after a restore with messages to send. See OverwriteRisk.
	MayOverwrite bool `json:"may_overwrite,omitempty"`

	// Problems need an operator. Each is a sentence with its remedy.
	Problems []string `json:"problems,omitempty"`
}

// OverwriteRisk follows the name of a bridge with MayOverwrite. A site cannot know what it has sent after its backup.
// Deleting the bridge's session is no remedy, because a new session sends all of the site's retained values.
const OverwriteRisk = "may have sent its backlog already, after the backup. It will send it again, " +
	"and each retained message in it will replace the far side's value, even a newer one. " +
	"To keep a newer value, read it at the far side, and publish it as retained at this site before you resume the bridge"

// String sums the status up in one line, without its problems.
func (s *Status) String() string {
	text := fmt.Sprintf("bridge %s: connected to %s as %q", s.Name, s.Address, s.ClientID)
	if !s.Connected {
		text = fmt.Sprintf("bridge %s: not connected (%s)", s.Name, s.Reason)
	}
	text += fmt.Sprintf("; backlog %d", s.Backlog)
	if s.OldestSeconds > 0 {
		text += ", the oldest for " + sitereport.FormatAge(time.Duration(s.OldestSeconds)*time.Second)
	}
	if s.SpaceSeconds != nil {
		lasts := sitereport.FormatAge(time.Duration(*s.SpaceSeconds) * time.Second)
		text += "; the queues have space for " + lasts + " more, but a stream's limits may remove messages sooner"
	}
	return text
}

// Letter is a message that the far side does not take.
type Letter struct {
	Number  uint64    `json:"number"`
	Time    time.Time `json:"time"`
	Topic   string    `json:"topic"` // the local one
	Reason  string    `json:"reason"`
	Payload []byte    `json:"payload"`
}

// Request is a run of `holdfast bridges`. Without an Action, it lists the dead letters of the bridge Name, or else all bridges.
type Request struct {
	Name    string
	Action  mqttlog.BridgeAction
	AsJSON  bool
	Confirm func(risk string) bool // for mqttlog.DiscardLetters, mqttlog.DiscardRefused and mqttlog.ResumeBridge
}

// Orders has the actions that an operator can ask for, with their routes at the monitor.
var Orders = map[mqttlog.BridgeAction]struct{ Word, Outcome string }{
	mqttlog.DefineBridge:   {"apply", "the bridge has the topics and the client ID that this node has loaded"},
	mqttlog.ResumeBridge:   {"resume", "the bridge may connect"},
	mqttlog.ResendLetters:  {"resend", "any dead letters are back in the backlog"},
	mqttlog.DiscardLetters: {"discard", "the dead letters are deleted"},
	mqttlog.DiscardRefused: {"discard-refused", "the refused messages and those of removed filters are deleted"},
}
