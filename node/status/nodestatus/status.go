package nodestatus

import (
	"time"

	"holdfast/internal/health"
	"holdfast/internal/holder"
	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/sites/silentsite"
	"holdfast/node/status/findings"
	"holdfast/node/status/silence"
)

// Status is the node's report for `holdfast status` and /status. Log positions are zero while
// the store is blank.
type Status struct {
	Name    string `json:"name"`
	Cluster string `json:"cluster"`
	Version string `json:"version"` // of the program that runs
	Store   string `json:"store"`
	Lineage string `json:"lineage"` // epoch/attempt, or "blank"
	Epoch   uint64 `json:"epoch"`
	Term    uint64 `json:"term"`
	Role    string `json:"role"`   // leader, follower, candidate, pre-candidate or blank
	Leader  string `json:"leader"` // "" when none is known
	Commit  uint64 `json:"commit"`
	Applied uint64 `json:"applied"`
	Last    uint64 `json:"last"`
	// Verdict sums up the other fields.
	Verdict health.Verdict `json:"verdict,omitzero"`
	// DetailsHidden is "" unless the reader is no operator; it then says how to see more. See Public.
	DetailsHidden string `json:"details_hidden,omitempty"`
	// Serving is true if clients of this node can use the JetStream API.
	Serving bool `json:"serving"`
	// Waiting gives the reason why the node waits and the remedy, or is "".
	Waiting string         `json:"waiting,omitempty"`
	Members []MemberStatus `json:"members"`
	// MemberListChange is "" unless the members' files differ from each other or from the members in
	// the log; it then says how, and what the change waits for.
	MemberListChange string `json:"member_list_change,omitempty"`
	// SecretRotation is "" unless this node still accepts the previous cluster secret; it then names
	// the members that lack the new one.
	SecretRotation string `json:"secret_rotation,omitempty"`
	// Level is the cluster's level, or 0 while the store is blank. MaxLevel is the highest level of
	// this node's release. Upgrade is nil unless the operator has yet to finalize that level.
	Level    int            `json:"level"`
	MaxLevel int            `json:"max_level"`
	Upgrade  *UpgradeStatus `json:"upgrade,omitempty"`
	// MQTTConversion is ConversionRuns or ConversionWaits while the sessions of the MQTT gateway are being converted.
	MQTTConversion string `json:"mqtt_conversion,omitempty"`
	// Problems has the alarms, shortages, findings and warnings of the other fields in one list, from which the verdict
	// follows. A node never sends nil.
	Problems []health.Problem `json:"problems"`
	// Alarms need an operator. Each names the command to run and the node to run it on.
	Alarms []string `json:"alarms"`
	// Warnings describe problems that do not keep the node from serving. Each gives the remedy.
	Warnings []string `json:"warnings"`
	// Findings lists the problems of consumers, space and backups, the most urgent kind first. It has the 20
	// oldest of each kind, and FindingCounts has the number of all by kind.
	Findings      []Finding      `json:"findings"`
	FindingCounts map[string]int `json:"finding_counts,omitempty"`
	// LossFindings has all of this node's findings about lost messages, whether or not Findings lists them.
	LossFindings findings.ByConsumer `json:"-"`
	// SilentSubjects counts those of all streams. ExpectingStreams has each stream that expects regular messages.
	SilentSubjects   int               `json:"silent_subjects,omitempty"`
	ExpectingStreams []*silence.Stream `json:"-"`
	// Usage is nil until the node accepts clients.
	Usage *Usage `json:"usage,omitempty"`
	// Uplinks has this node's leaf node remotes, by account.
	Uplinks []UplinkStatus `json:"uplinks,omitempty"`
	// Sources sums up the cluster's sources and mirrors, as the leader sees them.
	Sources SourcesStatus `json:"sources,omitzero"`
	// OverdueSites are the invited sites that are silent, or may soon be. It is nil until this node has judged its sites.
	OverdueSites []silentsite.Site `json:"-"`
	// Backlog is what hubs and leaf nodes have yet to copy, as the leader sees it.
	Backlog BacklogStatus `json:"backlog,omitzero"`
	// Bridges are the connections to other MQTT brokers, as the leader sees them.
	Bridges []bridge.Status `json:"bridges,omitempty"`
	// BlockedDeadLetters counts the given-up messages whose copies cannot be stored. A warning says why.
	BlockedDeadLetters int `json:"blocked_dead_letters,omitempty"`
	// KeyOrder describes the consumers with order per key that hold messages back.
	KeyOrder KeyOrderStatus `json:"key_order,omitzero"`
	// LastBackup is when the last backup that any member has completed was begun. It is zero
	// if this node knows of none.
	LastBackup time.Time `json:"last_backup,omitzero"`
	// LastBackupMember has made that backup, or is "" if that is unknown. LastBackupDoubt is "" unless a warning says that the
	// backup may be of no use. It is the rest of a sentence after "the last backup".
	LastBackupMember string `json:"last_backup_member,omitempty"`
	LastBackupDoubt  string `json:"last_backup_doubt,omitempty"`
	// Archives has the targets of the table [archive].
	Archives []ArchiveStatus `json:"archives,omitempty"`
	// Certificates lists the certificates that this node presents.
	Certificates []CertificateStatus `json:"certificates,omitempty"`
	// ReloadFailed is true if the last reload of the configuration failed. Only the log has the error,
	// because it may quote a password. RestartKeys are the changed keys that need a restart.
	ReloadFailed bool     `json:"reload_failed,omitempty"`
	RestartKeys  []string `json:"restart_keys,omitempty"`
	// Reloads counts the reloads that have ended since the start, also the failed ones. A signal has no
	// response, so its sender learns from this count that the two fields above describe its reload.
	Reloads uint64 `json:"reloads"`
	// Fleet is "" unless the node reports to a hub; it then names the subject, and says if nobody listens.
	Fleet string `json:"fleet,omitempty"`
	// Foundings describes what each founding of the lineage kept and lost. It lists the last ten
	// at most, oldest first.
	Foundings []string `json:"foundings"`
	// NotableFoundings is Foundings without the one with which a restored store starts. That founding loses nothing, but an
	// event that said so would hide what the restore has lost.
	NotableFoundings []string `json:"-"`
	// LossyFoundings counts all foundings that may have lost data.
	LossyFoundings int `json:"lossy_foundings"`
	// LostMessages counts acknowledged messages that the cluster has lost and that a quarantined
	// store of this node still holds. An alarm names the store.
	LostMessages uint64 `json:"lost_messages"`
	// TotalLoss is "" unless a warning says that the cluster has lost all data; it then describes that loss.
	TotalLoss string `json:"-"`
	// Repairs are those of this node. DeclaredLosses are the same on all members, and have an alarm.
	Repairs        RepairStatus `json:"repairs"`
	DeclaredLosses Losses       `json:"declared_losses,omitzero"`
	// Gaps has the 32 newest gaps of sources and mirrors, oldest first. They are the same on all members.
	Gaps []Gap `json:"gaps,omitempty"`
	// StoreKeyID names the key that the store is encrypted with. It is "" if the store is not encrypted.
	StoreKeyID string `json:"store_key_id,omitempty"`
	// StoreBytes is the size of the store's file.
	StoreBytes int64 `json:"store_bytes"`
	// DataBytes is about how much of that size is live data.
	DataBytes int64 `json:"data_bytes"`
	// CompressionSavedBytes is how much larger the store's entries would be without compression.
	CompressionSavedBytes int64 `json:"compression_saved_bytes"`
	// RoomBytes estimates the store's free space, including the reserve. Shortage is "" unless
	// this node or a majority lacks the space for new messages; it then gives the remedy.
	RoomBytes int64  `json:"room_bytes"`
	Shortage  string `json:"shortage,omitempty"`
	// RefusedForSpace counts the publishes to streams that this node has refused for lack of free space since its start.
	RefusedForSpace uint64 `json:"-"`
	// DiskForecast is that of this node. It is nil until the node has measured for an hour, and during a shortage.
	DiskForecast *findings.Forecast `json:"disk_forecast,omitempty"`
	// MemoryBudgetBytes is the memory budget of the member that has the least left.
	// MemoryUsedBytes is the part of it that the state, and a store in RAM, take. MemoryShortage
	// is "" unless new data is refused for lack of memory; it then gives the remedy.
	MemoryBudgetBytes int64  `json:"memory_budget_bytes"`
	MemoryUsedBytes   int64  `json:"memory_used_bytes"`
	MemoryShortage    string `json:"memory_shortage,omitempty"`
	// MemoryHolders has the five largest holders of at least 1 MiB, the largest first. Connected clients are those of this node.
	MemoryHolders []holder.Holder `json:"memory_holders,omitempty"`
	// The alarms of Shortage and MemoryShortage take their likely causes from these.
	FullStore       FullStore    `json:"-"`
	LargestInMemory holder.Total `json:"-"`
	// Writes is nil until the node has served for a second.
	Writes *Writes `json:"writes,omitempty"`
	// ScrubbedBytes counts the bytes that the background check has verified since the store was
	// opened. ScrubRounds counts its completed rounds.
	ScrubbedBytes uint64 `json:"scrubbed_bytes"`
	ScrubRounds   uint64 `json:"scrub_rounds"`
	Streams       int    `json:"streams"`
	// StreamAccounts has the names of the accounts that have streams, as of the last second.
	StreamAccounts []string `json:"-"`
	// Quarantine lists the quarantined stores, oldest first, and QuarantinedStores counts them.
	QuarantinedStores int                 `json:"quarantined_stores"`
	Quarantine        []QuarantinedStatus `json:"quarantine"`
	// QuarantineExcess is "" unless the quarantine exceeds its configured limits; it then gives
	// the remedy.
	QuarantineExcess string  `json:"quarantine_excess,omitempty"`
	UptimeSeconds    float64 `json:"uptime_seconds"`
}

// MemberStatus is one member as this node sees it.
type MemberStatus struct {
	Name  string `json:"name"`
	State string `json:"state"` // see mesh.State
	// Address is the HOST:PORT at which this node dials the member's mesh, or "" for this node itself.
	Address string `json:"address,omitempty"`
	// Store is the store that the member last reported, or else the store that votes for the
	// member. It is "" if neither is known.
	Store string `json:"store"`
	// Connected is true if the mesh connection is up, and for this node itself. Votes is true if
	// the member's store is a voter according to this node's log.
	Connected bool `json:"connected"`
	Votes     bool `json:"votes"`
	// FileDiffers is true if the member is connected and its file lists other names than the file of
	// this node; Listed then has these names, separated by commas.
	// SecretDiffers is true if it has another cluster secret.
	FileDiffers   bool   `json:"file_differs,omitempty"`
	Listed        string `json:"listed,omitempty"`
	SecretDiffers bool   `json:"secret_differs,omitempty"`
	// AccountsDiffer is true if the member is connected and has other users or accounts than this node.
	AccountsDiffer bool `json:"accounts_differ,omitempty"`
	// UplinksDown counts the member's leaf node remotes that have no connection, while the member is connected.
	UplinksDown int `json:"uplinks_down,omitempty"`
	// Unrouted is "" unless the member is connected but the two NATS servers have no route; it
	// then gives the consequence and the remedy.
	Unrouted string `json:"unrouted,omitempty"`
	// Reason explains the member's state, and Remedy says how the member can proceed.
	Reason  string         `json:"reason,omitempty"`
	Remedy  string         `json:"remedy,omitempty"`
	Joining *JoiningStatus `json:"joining,omitempty"`
	// Version is the version of the member's program as last heard, or "" if it was never heard.
	Version string `json:"version,omitempty"`
	// MaxLevel is the highest level of the member's release, or 0 while the member is not connected.
	MaxLevel int `json:"max_level,omitempty"`
	// Role is the member's own Status.Role, or "" while the member is not connected.
	Role string `json:"role,omitempty"`
	// AvoidsLeading is the member's cluster.avoid_leading, as last heard.
	AvoidsLeading bool `json:"avoids_leading,omitempty"`
	// Repairs are the member's own Status.Repairs. It is nil if there are none, or the member is not connected.
	Repairs *RepairStatus `json:"repairs,omitempty"`
	// Lag is the number of committed log entries that the member has not stored, as the leader
	// measured it. It is nil without a leader, and if the leader has never heard of the member.
	Lag *uint64 `json:"lag,omitempty"`
}

// Writes is what the node's process writes to disks, at the rate of the last Seconds.
type Writes struct {
	BytesPerDay int64 `json:"bytes_per_day"`
	Seconds     int64 `json:"seconds"`
}

// JoiningStatus is the progress of the snapshot transfer to a member.
type JoiningStatus struct {
	Bytes int64 `json:"bytes"`
	Total int64 `json:"total"` // estimated
}

// QuarantinedStatus describes one quarantined store.
type QuarantinedStatus struct {
	File    string    `json:"file"`
	Store   string    `json:"store"`
	Lineage string    `json:"lineage"`
	Bytes   int64     `json:"bytes"`
	Time    time.Time `json:"time"`
	Reason  string    `json:"reason"`
}
