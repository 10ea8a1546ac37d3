// Package feature is the one list of what each cluster level turns on.
//
// Each constant is the first level that has the feature. Code compares a level with such a constant, and
// never with a number. The feature's kind says whose level counts:
//
//	command  the level of the state machine, both where a command is proposed and where it is applied
//	store    the level of the store
//	frame    the highest level of the receiver's release, which is at least that of the previous release
//
// Front ends serve only from protocol.MinLevel on, so they compare nothing with a constant up to that level.
// effects.go describes the highest level to operators, and hazards.go the raise of an older cluster.
// A released level never changes. docs/internals/argument.md (7.7) says why two releases can run together.
package feature

// Level 3 came with release 0.3.
const (
	DateCorrections = 3 // command: dates follow the members' clocks
	ScheduleEnds    = 3 // command: a scheduled message ends the schedule on its target subject
	DeadLetters     = 3 // command
	AtomicGroups    = 3 // command: atomic batches across streams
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
)

// Level 6 came with release 0.6.
const (
	LossCounts     = 6 // command: consumers count the messages that they lose; checkpoint values get version 8
	RequestDigests = 6 // command: a stream refuses a message ID that comes with the digest of another request
	ConsumerOwners = 6 // frame: a reader uses no consumer that lacks an owner; it needs the cluster's level
	UniformLimits  = 6 // command: a full stream with several replicas takes what it would take with one
	DailyBytes     = 6 // command: a stream counts the bytes that it copies from each source in a day
	KeptReceivers  = 6 // command: a consumer that a copy names keeps its receiver's position when its filters change
	ExpiryNotices  = 6 // command: a bucket that follows deletes reports the keys that expire
)

// Level 7 came with release 0.7.
const (
	Ledgers     = 7 // command: a stream keeps its refusals and the losses of removed consumers; checkpoint values get version 9
	RelayOwners = 7 // meaning: the notice of a delivery into a stream names the consumer's owner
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
	ReleasedIDs = 9 // command: a converted MQTT session releases the packet IDs that the gateway may have left open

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
	BlockPrefixes  = 10 // command: a bridge of Mosquitto's file maps a topic by the first matching line that has a prefix
	QueuedQoS0     = 10 // command: a publish may ask that absent MQTT sessions keep it with QoS 0

	RepeatedLists   = 10 // command: the MQTT lists of one pattern are judged together, and count in the work of a removal
	QueueSweeps     = 10 // command: the messages of a long MQTT queue that ends are removed in steps; checkpoint values get version 12
	RetainedReplays = 10 // command: an MQTT session gets the retained messages of a subscription through a cursor

	ReconciledBridges = 10 // command: the state of a bridge has its unconfirmed retained values and its refused topics
)

// Level 11 came with release 1.1.
const (
	CopyPerIdentifier = 11 // command: an MQTT session may get one copy of a message for each subscription identifier
	QueuedRepublishes = 11 // command: the outbox brings a republished message to MQTT sessions
	EventsFile        = 11 // file: the store's directory may have the member's events
)

// Level 12 came with release 2.0.
const (
	WholeObjects  = 12 // command: the description of an object whose chunks are missing replaces no stored one
	Senders       = 12 // command: a stream drops a publisher's claims to a sender or a time, and may record the verified sender
	Erasures      = 12 // checkpoint and frame: compaction rewrites the entry of a message whose delete asks for an erasure
	OwnSessions   = 12 // command: every leader logs the rights of the MQTT session ID$user:NAME as those of the client ID
	ScopedReplies = 12 // delivery: the acks of a cluster with a domain and a link name that domain

	RestoredMirrors = 12 // command: the mirror of an invited site goes on after a restore of either end, and repeats no command
	RestoredBridges = 12 // command and checkpoint: a bridge that is resumed after a restore fetches the far side's retained values once
)
