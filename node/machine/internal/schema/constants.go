package schema

// Message headers that Apply reads.
const (
	HeaderMsgID              = "Nats-Msg-Id"
	HeaderExpectedStream     = "Nats-Expected-Stream"
	HeaderExpectedLastMsgID  = "Nats-Expected-Last-Msg-Id"
	HeaderExpectedLastSeq    = "Nats-Expected-Last-Sequence"
	HeaderExpectedSubjectSeq = "Nats-Expected-Last-Subject-Sequence"
	HeaderExpectedSubject    = "Nats-Expected-Last-Subject-Sequence-Subject"
	HeaderRollup             = "Nats-Rollup"
	HeaderTTL                = "Nats-TTL"
	HeaderStreamSource       = "Nats-Stream-Source"
	HeaderIncrement          = "Nats-Incr"
	HeaderBatchID            = "Nats-Batch-Id"
	HeaderSchedule           = "Nats-Schedule"
	HeaderScheduleTTL        = "Nats-Schedule-TTL"
	HeaderScheduleRollup     = "Nats-Schedule-Rollup"
	HeaderScheduleTarget     = "Nats-Schedule-Target"
	HeaderScheduleSource     = "Nats-Schedule-Source"
	HeaderScheduleNext       = "Nats-Schedule-Next"
	HeaderScheduler          = "Nats-Scheduler"
)

// Values of those headers.
const (
	RollupSubject = "sub"
	RollupAll     = "all"
	SchedulePurge = "purge"
)

// Keys in the metadata of a stream or a consumer.
const (
	MetadataRequiredLevel = "_nats.req.level"
	MetadataServerVersion = "_nats.ver"
	MetadataServerLevel   = "_nats.level"
	MetadataAtomicGroup   = "holdfast.atomic_group"
	MetadataFollowDeletes = "holdfast.follow_deletes"
)

const (
	// MaxReplicas is the most replicas that a stream can ask for.
	MaxReplicas = 5
	// DefaultMaxConsumers is how many consumers a stream may have if no limit is configured.
	DefaultMaxConsumers = 1000
)
