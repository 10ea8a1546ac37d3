// Package feature is the one list of what each cluster level turns on.
//
// Each constant is the first level that has the feature. Code compares a level with such a constant, and
// never with a number. The feature's kind says whose level counts:
//
//	command  the level of the state machine, both where a command is proposed and where it is applied
//	store    the level of the store
//	frame    the highest level of the receiver's release, which is at least that of the previous release
//
// A released level never changes. docs/internals/argument.md (7.7) says why two releases can run together.
package feature

import (
	"slices"

	"holdfast/protocol"
)

// Level 3 came with release 0.3.
const (
	DateCorrections = 3 // command: dates follow the members' clocks
	ScheduleEnds    = 3 // command: a scheduled message ends the schedule on its target subject
	DeadLetters     = 3 // command
	AtomicGroups    = 3 // command: atomic batches across streams
	UnmappedReports = 3 // command: requests for reports keep their subjects
	LastBackupFile  = 3 // store: the file with the time of the last backup
)

// Level 4 came with release 0.4.
const (
	Definitions      = 4 // command: streams and consumers that the configuration declares
	KeyOrder         = 4 // command: order per key
	Losses           = 4 // command: messages that are declared lost
	NotedOffsets     = 4 // command: a step of the clocks is noted before the date is corrected
	StreamIdentities = 4 // command: a source notices that its origin was restored or recreated
	Packs            = 4 // store: packs, compression, and their records in a snapshot
)

// Level 5 came with release 0.5.
const (
	KeyOrderTurns   = 5 // command: with order per key, first deliveries take turns with redeliveries
	KeyOrderFilters = 5 // command: with order per key, a publish does not move the consumer past other subjects
	CopyGaps        = 5 // command: the gaps of sources and mirrors are recorded
	CopyPositions   = 5 // command: a source keeps its last message's date, and a consumer the position of its receiver
	KeptFrames      = 5 // store: small entries that will soon be dropped stay in their frames
	Reassignments   = 5 // command and frame: streams move to another account
	FollowedDeletes = 5 // command: a mirror drops the messages that its origin no longer has
	Readers         = 5 // frame: ordered consumers live on one member, outside the log; it needs the cluster's level
)

// Level 6 came with release 0.6.
const (
	LossCounts        = 6 // command: consumers count the messages that they lose; checkpoint values get version 8
	RequestDigests    = 6 // command: a stream refuses a message ID that comes with the digest of another request
	BucketGenerations = 6 // frame: the ETag of a key names the generation of its bucket; it needs the cluster's level
	ConsumerOwners    = 6 // frame: a reader uses no consumer that lacks an owner; it needs the cluster's level
	Resends           = 6 // frame: the request that stores a dead letter in its first stream; it needs the cluster's level
	UniformLimits     = 6 // command: a full stream with several replicas takes what it would take with one
	DailyBytes        = 6 // command: a stream counts the bytes that it copies from each source in a day
	KeptReceivers     = 6 // command: a consumer that a copy names keeps its receiver's position when its filters change
	WatchersFile      = 6 // store: the file with the inboxes of the watchers at a planned stop
	ExpiryNotices     = 6 // command: a bucket that follows deletes reports the keys that expire
)

// Level 7 came with release 0.7.
const (
	Ledgers     = 7 // command: a stream keeps its refusals and the losses of removed consumers; checkpoint values get version 9
	RelayOwners = 7 // meaning: the notice of a delivery into a stream names the consumer's owner
	NoticesFile = 7 // store: the file that counts for how long the losses of an archive have shown
)

// Level 8 came with release 0.8.
const (
	SourceEdits    = 8 // command: a source keeps its position through an edit, and records its first contact
	Outcomes       = 8 // command: a ledger counts what nobody was told of, and nothing else; checkpoint values get version 10
	LastingWorkers = 8 // command: ledgers and late acks also cover workers without a durable name

	AcksInPublishes = 8 // command: a publish acknowledges the job whose result it is
	EarlyDeliveries = 8 // command: first deliveries are sent before their commit, and a batch says that nobody waits for it
	MQTTBroker      = 8 // command and frame: MQTT sessions are in the state machine
)

// Level 9 came with release 0.9.
const (
	OutageCauses = 9 // command: MQTT counts unstored wills, and messages that were not retained without a leader, under their own causes
	ReleasedIDs  = 9 // command: a converted MQTT session releases the packet IDs that the gateway may have left open
	EarlyPlaces  = 9 // delivery: an uncommitted ack frees its place below MaxAckPending for an early delivery

	ImportedSessions = 9 // command: a queued message of Mosquitto keeps its packet ID, its flag RETAIN and its subscription identifier

	DeviceRules   = 9 // command and delivery: streams feed connected MQTT sessions too, and wills and QoS 0 keep their order
	FeedingCopies = 9 // command: a source or mirror gives its messages to MQTT clients
	SharedQueues  = 9 // command: MQTT sessions with one filter share its list of messages
	Bridges       = 9 // command: the leader dials other MQTT brokers

	UnconfirmedMessages = 9 // checkpoint: a founding notes which messages were not known to be committed
)

// Level 10 came with release 1.0.
const (
	PrivateInboxes = 10 // command: no MQTT filter that begins with a wildcard covers the inboxes of users and sites
	LiveCopies     = 10 // command: the log has the reply subject of a stored request, and a copy in RAM takes back an MQTT loss
	HostOffers     = 10 // frame: a member offers the others an MQTT message that none of its devices may read
	BlockPrefixes  = 10 // command: a bridge of Mosquitto's file maps a topic by the first matching line that has a prefix
	RoutedWills    = 10 // frame: the leader reports which wills have reached all NATS servers
	LargePackets   = 10 // meaning: a mosquitto.conf without a limit raises max_payload
	QueuedQoS0     = 10 // command: a publish may ask that absent MQTT sessions keep it with QoS 0
	PacedPulls     = 10 // frame: a member reports the backlog of a worker to the member that serves its pulls

	RepeatedLists   = 10 // command: the MQTT lists of one pattern are judged together, and count in the work of a removal
	QueueSweeps     = 10 // command: the messages of a long MQTT queue that ends are removed in steps; checkpoint values get version 12
	RetainedReplays = 10 // command: an MQTT session gets the retained messages of a subscription through a cursor

	ReconciledBridges = 10 // command: the state of a bridge has its unconfirmed retained values and its refused topics
)

// Level 11 came with release 1.1.
const (
	LabelledPulls     = 11 // frame: a forwarded pull request names the NATS server that has its inbox
	LiveReadings      = 11 // every host keeps the order of a bridge's messages with QoS 0 that are not in the log
	CopyPerIdentifier = 11 // command: an MQTT session may get one copy of a message for each subscription identifier
	ReportedDrops     = 11 // frame: a follower sends the leader the number of publishes that it has dropped for overload
	BackupMaker       = 11 // store: the file with the time of the last backup also names its member
	QueuedRepublishes = 11 // command: the outbox brings a republished message to MQTT sessions
	EventsFile        = 11 // file: the store's directory may have the member's events
	ContainerBudget   = 11 // file: a container's memory budget counts, unless the store's directory notes that the member had outgrown it
)

// descriptions says what a finalization turns on, for operators. CHANGELOG.md has the details.
var descriptions = [protocol.MaxLevel + 1][]string{
	3: {
		"dates follow within seconds when the members' clocks are set, and durations are not affected",
		"a scheduled message ends the schedule on its target subject",
		"consumers with the metadata holdfast.dead_letter move the messages that they have given up",
		"streams with the same metadata holdfast.atomic_group share their atomic batches",
	},
	4: {
		"the configuration can declare streams, consumers, buckets and object stores",
		"consumers with the metadata holdfast.ordered_by keep the messages of each key in order",
		"stores and backups get the formats of release 0.4",
		"a corrupt message of which no member has a good copy is declared lost, and the stores stay in use",
		"old messages are packed in the background, and compressed if their stream has compression",
		"a power cut in the 10 s after the clocks were set forward does not make messages expire early",
		"sources skip nothing after a restore or a founding, and a mirror stops if its origin was recreated",
	},
	5: {
		"stores and backups get the formats of release 0.5",
		"status names the messages that a source or mirror could not copy",
		"a source notices an origin whose store was put back, and a restored one fetches again what the origin still has",
		"with order per key, repeated naks do not starve other keys, and a wider filter skips no undelivered message",
		"`holdfast move` moves streams with their consumers to another account",
		"the client's own node serves ordered consumers, such as key watchers, and writes nothing for them",
		"mirrors with the metadata holdfast.follow_deletes drop the messages that their origin no longer has",
	},
	6: {
		"stores and backups get the formats of release 0.6",
		"the HTTP API refuses an Idempotency-Key that a different request has used, and an ETag names its bucket",
		"dead letters of streams with sources or a subject transform can be sent again",
		"a user that only reads loses the pull consumers that have no owner",
		"each consumer counts the messages that it loses, and `holdfast losses` lists them",
		"a full bucket with several replicas takes deletes and replacements, as with one replica",
		"watchers go on within seconds after all members were restarted",
		"a hub enforces the max_bytes_per_day of its sites",
		"a copy names the messages that expire before it gets them, also without a reconnect or with a filter",
		"a restored copy skips nothing after its filter was changed, and a site's watchers see a key expire",
	},
	7: {
		"stores and backups get the formats of release 0.7",
		"a stream counts the messages that it refuses, and keeps the losses of a consumer that is removed for inactivity",
		"a late ack takes a loss back, and dead letters that a limit removes count as lost",
	},
	8: {
		"stores and backups get the formats of release 0.8",
		"Holdfast's own broker serves MQTT, with MQTT 5, and keeps sessions, wills and packet IDs in the log",
		"the first delivery of a stored message to a worker waits for no disk",
		"a source keeps its position when its filters or transforms change, and names a gap before its first message",
		"the losses of a worker without a durable name outlast its consumer, and its late ack takes a loss back",
		"consumers with the metadata holdfast.ack_in_publish let a worker publish its result and acknowledge in one step",
		"a refusal that reaches its publisher is no longer counted, and schedules that are lost or refused are counted",
	},
	9: {
		"stores and backups get the formats of release 0.9",
		"the losses of MQTT clients get the causes unstored_will and no_leader",
		"`holdfast migrate` imports the database of Mosquitto",
		"a worker at its max_ack_pending gets the next messages before its acks are synced, unless that limit is 1",
		"a persistent MQTT session gets all that a stream has stored, and an absent one draws no traffic from a hub",
		"wills, retained messages and QoS 0 keep their order between the nodes",
		"sources and mirrors with the metadata holdfast.mqtt_subjects give their messages to MQTT clients",
		"MQTT sessions share their queued messages, so a forgotten session harms no other",
		"bridges to other MQTT brokers begin to keep and to send their messages",
	},
	10: {
		"stores and backups get the formats of release 1.0",
		"an MQTT filter that begins with a wildcard gets no queued or retained message below _REPLY or _SITE",
		"a request that a stream with no_ack stores reaches a persistent MQTT session with its response topic",
		"a message that a connected MQTT client has got no longer counts as lost when its stream has displaced it",
		"a device at another node that may not read a message neither swallows it for a shared subscription nor poses as a responder",
		"under a mosquitto.conf without a limit, a message may have 8 MB, unless the cluster is linked to others",
		"a bridge of mosquitto.conf maps a topic by the first matching line that has a prefix; `holdfast check` names such lines",
		"queue_qos0_messages of a mosquitto.conf takes effect",
		"NATS subscribers get the will of a device before the messages of its next connection",
		"a large pull at a follower is served as fast as its worker reads",
		"absent MQTT sessions with different rights or overlapping filters lose their broadcasts before another loses its backlog",
		"retained messages enter the queue of an MQTT session in portions, and an UNSUBSCRIBE cancels the rest",
		"a bridge sends each retained value until the far side has acknowledged it, and a full queue loses its refused messages first",
		"every bridge sends its outgoing retained values with QoS 0 once more, because nothing has confirmed them; clear old commands first",
		"a bridge of mosquitto.conf sends its one-way retained values, also commands, at each connection; `#holdfast_resend_retained false` stops that",
		"such a bridge also fetches retained values, and its first fetch can repeat a cleared command; `#holdfast_resubscribe false` stops that",
	},
	11: {
		"stores and backups get the formats of release 1.1",
		"a subscriber with wildcards at another node no longer makes a new inbox miss the deliveries for its pull request",
		"a bridge writes nothing for an incoming message with QoS 0 that nobody stores",
		"a persistent MQTT session can get one copy of a message for each subscription identifier, as Node-RED needs",
		"persistent MQTT sessions lose no republished message when the leader fails",
		"in an LXC container, the memory budget follows the container's limit; a member that warns of container_memory now keeps the host's budget",
	},
}

// Above describes what a finalization turns on in a cluster of that level, which is at most protocol.MaxLevel.
func Above(level int) []string { return slices.Concat(descriptions[level+1:]...) }
