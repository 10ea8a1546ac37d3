package peerreport

import (
	"bytes"
	"encoding/json"
	"sync"
	"time"

	"holdfast/internal/forecast"
	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/sites/silentsite"
	"holdfast/node/recovery/archive"
	"holdfast/node/status/collect/workmeter"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
	"holdfast/node/status/silence"
	"holdfast/protocol"
)

// FrameKind is the kind of the mesh frames that carry reports. The member's own kinds are lower.
const FrameKind byte = 0x80

// Report is what one member says about itself.
type Report struct {
	Version string `json:"version"`
	Role    string `json:"role"`
	Commit  uint64 `json:"commit"` // the highest log index that it knows to be committed
	// Lags has the number of committed entries that each member has not stored. Only a leader
	// sets it, and it omits members of which it knows nothing.
	Lags map[string]uint64 `json:"lags,omitempty"`
	// Uplinks is the number of its open connections to hubs. A leader gives way to a member with more.
	Uplinks int `json:"uplinks,omitempty"`
	// UplinksDown is the number of its leaf node remotes without a connection.
	UplinksDown int `json:"uplinks_down,omitempty"`
	// Accounts is a digest of its users and accounts, or "" if it does not say. The digest may cover
	// passwords, so it must never leave the mesh.
	Accounts string `json:"accounts,omitempty"`
	// MQTT has the settings in which members must agree, by a name for the operator. Like Accounts, its values never leave the mesh.
	// A release that changes the form of a value must change its name too.
	MQTT map[string]string `json:"mqtt,omitempty"`
	// LastBackup is the time of the last backup that it knows of.
	LastBackup  time.Time   `json:"last_backup,omitzero"`
	BackupMaker BackupMaker `json:"backup_maker,omitzero"`
	// Archive describes archive.url. Only a leader sets it.
	Archive *Archive `json:"archive,omitempty"`
	// Notices has the losses of the cluster's archives, by subject.
	Notices map[string]Notice `json:"notices,omitempty"`
	// Volatile is true if a blackout would take its store, and it writes no archive that would keep the data.
	Volatile bool `json:"volatile,omitempty"`
	// Boot is what its next boot does to it, with the files that it has accepted last.
	Boot *forecast.Boot `json:"boot,omitempty"`
	// HeardBoots has the Boot of the other members, as far as it had heard them when it read its own.
	HeardBoots map[string]forecast.Boot `json:"heard_boots,omitempty"`
	// OrdersEmpty is true while its store is blank, if an operator has run `holdfast found --empty` on it.
	OrdersEmpty bool `json:"orders_empty,omitempty"`
	// Sources sums up the sources and mirrors. Only a leader sets it.
	Sources nodestatus.SourcesStatus `json:"sources,omitzero"`
	// Backlog is what hubs and leaf nodes have yet to copy. Only a leader sets it.
	Backlog nodestatus.BacklogStatus `json:"backlog,omitzero"`
	// Bridges describes the MQTT bridges. Only a leader sets it.
	Bridges []bridge.Status `json:"bridges,omitempty"`
	// AvoidsLeading is its cluster.avoid_leading.
	AvoidsLeading bool `json:"avoids_leading,omitempty"`
	// Repairs are those of its store, or nil if there are none.
	Repairs *nodestatus.RepairStatus `json:"repairs,omitempty"`
	// Findings has the first of the findings that it has seen itself, while its state is current.
	Findings findings.List `json:"findings,omitzero"`
	// Silence is its last sample of silent subjects. It is nil unless the member has served ever since.
	Silence *silence.View `json:"silence,omitempty"`
	// HubUptime says for how long a hub has been able to store the reports of its sites. It is zero at any other cluster.
	HubUptime silentsite.Uptime `json:"hub_uptime,omitzero"`
	// Displacements are those of its own devices.
	Displacements []findings.Displacement `json:"displacements,omitempty"`
	// Clients are those of its own listeners. It is nil until it accepts clients.
	Clients *nodestatus.Clients `json:"clients,omitempty"`
	// Work is the member's last second of work as leader.
	Work workmeter.Sample `json:"work,omitzero"`
}

// BackupMaker says who has made a backup. It is zero if the file of the last backup did not say.
type BackupMaker struct {
	Member string `json:"member"`
	// Cluster is the first founding in the backup. A restore keeps it, and a total loss does not.
	Cluster protocol.AttemptID `json:"cluster"`
	// Renames counts the changes of that member's name since the backup.
	Renames int `json:"renames,omitempty"`
	// HasLostStore is true once that member has found that it no longer knows of the backup.
	HasLostStore bool `json:"has_lost_store,omitempty"`
}

// Archive is the state of the cluster's archive. The others keep the log behind the cursor, in case they come to lead.
type Archive struct {
	Status nodestatus.ArchiveStatus `json:"status"`
	Cursor archive.Cursor           `json:"cursor"`
}

// Notice says for how long a loss has shown in the status.
type Notice struct {
	Event int64         `json:"event"` // tells the loss from others
	Shown time.Duration `json:"shown"`
}

// Exchange holds the last report of every other member, and sends this member's report. The zero
// Exchange is ready for use. It is safe for concurrent use.
type Exchange struct {
	mu    sync.Mutex
	heard map[string]Report
	sent  map[string][]byte // by linked member: the report that its link has taken, or nil
}

// Linked records that the link to a member has come up.
func (e *Exchange) Linked(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.sent == nil {
		e.sent = make(map[string][]byte)
	}
	e.sent[name] = nil
}

// Unlinked records that the link to a member is lost. The member's version and commit index remain
// known, but its role does not.
func (e *Exchange) Unlinked(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.sent, name)
	if last, ok := e.heard[name]; ok {
		e.heard[name] = Report{Version: last.Version, Commit: last.Commit, AvoidsLeading: last.AvoidsLeading}
	}
}

// Receive stores a member's report. It ignores a report that it cannot decode.
func (e *Exchange) Receive(from string, body []byte) {
	var report Report
	if json.Unmarshal(body, &report) != nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.heard == nil {
		e.heard = make(map[string]Report)
	}
	e.heard[from] = report
}

// Of returns a member's last report. The caller must not change it.
func (e *Exchange) Of(name string) (report Report, known bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	report, known = e.heard[name]
	return report, known
}

// Send passes the report to send for each linked member that does not have it yet. If send returns
// false, the next call tries that member again. Calls of Send must not overlap.
func (e *Exchange) Send(report *Report, send func(to string, body []byte) bool) {
	body, err := json.Marshal(report)
	if err != nil {
		return
	}
	for _, name := range e.markSent(body) {
		if !send(name, body) { // outside the lock, because the mesh calls Linked under its own
			e.forgetSent(name)
		}
	}
}

// markSent records body as sent to all linked members, and returns those that lacked it.
func (e *Exchange) markSent(body []byte) (names []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for name, last := range e.sent {
		if !bytes.Equal(last, body) {
			e.sent[name], names = body, append(names, name)
		}
	}
	return names
}

func (e *Exchange) forgetSent(name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if _, linked := e.sent[name]; linked {
		e.sent[name] = nil
	}
}
