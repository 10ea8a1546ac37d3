package health

// The kinds of alarms and warnings. Their values are released in JSON and as labels. docs/concepts/status.md describes each.
const (
	NoSpace        = "no_space"
	NoMemory       = "no_memory"
	Membership     = "membership"
	LostWrites     = "lost_writes"
	Divergence     = "divergence"
	DeclaredLosses = "declared_losses"
	SharedName     = "shared_name"
	NoUsers        = "no_users"

	LowSpace    = "low_space"
	Disk        = "disk"
	Source      = "source"
	Uplink      = "uplink"
	Accounts    = "accounts"
	Certificate = "certificate"
	Reload      = "reload"
	Restart     = "restart"

	Repair           = "repair"
	FailingDisk      = "failing_disk"
	Quarantine       = "quarantine"
	Unencrypted      = "unencrypted"
	Gap              = "gap"
	BlockedCopy      = "blocked_copy"
	IncompleteMirror = "incomplete_mirror"
	BlockedLetters   = "blocked_dead_letters"
	KeyOrder         = "key_order"
	NoSenders        = "no_senders"
	HiddenStreams    = "hidden_streams"
	StoreSize        = "store_size"
	Definition       = "definition"
	Drift            = "drift"
	ChannelLimit     = "channel_limit"
	OpenPort         = "open_port"
	CertificateNames = "certificate_names"
	NoCertificate    = "no_certificate"
	NextStart        = "next_start"
	Volatile         = "volatile"
	Blackout         = "blackout"
	UnusedArchive    = "unused_archive"
	MissingData      = "missing_data"
	Overlay          = "overlay"
	RAMDisk          = "ram_disk"
	NoRecord         = "no_record"
	FleetAccount     = "fleet_account"
	SilentSite       = "silent_site"
	MQTTConversion   = "mqtt_conversion"
	MQTTRetained     = "mqtt_retained_limit"
	MQTTSettings     = "mqtt_settings"
	MQTTListener     = "mqtt_listener"
	Bridge           = "bridge"
	LostBackup       = "lost_backup"
	ShortAcks        = "short_acks"

	// ContainerMemory comes only from a node of release 1.1, which then keeps the memory budget of its container's host.
	ContainerMemory = "container_memory"

	// Other stands for the kind of a problem that an earlier or a later release has reported.
	Other = "other"
)

var (
	// MeasuredKinds are the warnings that a hub derives from the figures and flags of a site's report.
	MeasuredKinds = []string{LowSpace, Disk, Source, Uplink, Accounts, Certificate, Reload, Restart}
	// QuotedKinds are the other warnings. A report has their texts.
	QuotedKinds = []string{
		Repair, FailingDisk, Quarantine, Unencrypted, Gap, BlockedCopy, IncompleteMirror, BlockedLetters, KeyOrder, HiddenStreams,
		StoreSize, Definition, Drift, ChannelLimit, OpenPort, CertificateNames, Volatile, Blackout, UnusedArchive, FleetAccount,
		MissingData, Overlay, NoRecord, RAMDisk, MQTTConversion, MQTTRetained, NoCertificate, NextStart, Bridge, MQTTSettings,
		MQTTListener, LostBackup, ContainerMemory, ShortAcks, SilentSite, NoSenders,
	}
	// LossKinds are the problems that count lost messages. Their texts change only with the losses, and not with time.
	LossKinds = []string{LostWrites, DeclaredLosses, Gap, "lost_messages", "mqtt_lost_messages", "skipped_messages", "refused_messages"}
)

// FindingKind is a kind of finding, with a title that names nothing.
type FindingKind struct{ Name, Title string }

// FindingKinds has the most urgent kind first.
var FindingKinds = []FindingKind{
	{"lost_messages", "a consumer has lost messages"},
	{"mqtt_lost_messages", "an MQTT client has lost messages"},
	{"mqtt_ignored_messages", "Node-RED ignores messages that match several of its subscriptions"}, // only from nodes of 1.1
	{"skipped_messages", "a source has skipped messages"},
	{"refused_messages", "a stream has refused messages"},
	{"mqtt_refused", "an MQTT client was refused"},
	{"rate_limited", "a rate limit drops the messages of a client"},
	{"mqtt_slow_subscriber", "a slow MQTT subscriber misses messages with QoS 0"},
	{"mqtt_shared_client_id", "MQTT devices with one client ID keep displacing each other"},
	{"mqtt_failed_logins", "an MQTT device keeps failing at its handshake or its login"},
	{"mqtt_weak_certificates", "an MQTT device is connected with a certificate that Mosquitto refuses"}, // only from release 1.1
	{"refused_device", "a refused message holds an MQTT client up"},                                     // only from sites of 1.1 or earlier
	{"silent_subjects", "a stream has subjects whose senders have fallen silent"},
	{"short_history", "a stream keeps too little to notice silent senders"},
	{"wrong_wildcard", "a stream stays empty, because its subject has a wildcard of MQTT"},
	{"will_lose_messages", "a consumer will lose unread messages"},
	{"mqtt_left_messages", "messages wait in an MQTT session whose client ID another user has taken"},
	{"mqtt_stranded_messages", "an absent MQTT client holds messages of a shared subscription"},
	{"mqtt_queue_filling", "the queue of an absent MQTT client is more than half full"},
	{"disk_filling", "a disk will be full soon"},
	{"low_memory", "the memory budget is almost used up"},
	{"memory_filling", "the memory budget will be full soon"},
	{"client_memory", "a client holds much of the memory"},
	{"max_ack_pending", "a consumer is stuck at its max_ack_pending"},
	{"small_pulls", "a message exceeds the max_bytes of a worker's pulls"},
	{"no_worker", "a consumer has a backlog and no worker"},
	{"redelivering", "a consumer redelivers the same messages"},
	{"dead_letters", "a consumer has dead letters"},
	{"refused_inbox", "clients get no responses, because of their inbox prefix"},
	{"site_limit", "a site has reached its max_bytes_per_day"},
	{"stopped_mirror", "a mirror has stopped"},
	{"archive_behind", "an archive lacks recent changes"},
	{"failed_backup", "a nightly backup has failed, or has never run"},
	{"old_backup", "the last backup is old"},
}

// TitleOf returns the title of a kind of finding, or "" for a kind of a later release.
func TitleOf(kind string) string {
	for _, k := range FindingKinds {
		if k.Name == kind {
			return k.Title
		}
	}
	return ""
}
