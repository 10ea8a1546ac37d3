package events

// The kinds of events that are not among the problems of the status. Their values are released in JSON.
const (
	Start           = "start"
	StartAfterCrash = "start_after_crash"
	StartAfterBoot  = "start_after_reboot" // or after a power failure, without an orderly stop
	Stop            = "stop"
	StopAfterError  = "stop_after_error"
	Paused          = "paused"
	Leader          = "leader"
	Members         = "members" // the member list has changed
	Healed          = "healed"
	OtherStore      = "other_store"
	Founding        = "founding"
	Reloaded        = "reloaded"
	Users           = "users" // a reload has changed [[user]] tables, which may be of any account
	Upgrade         = "upgrade"
	Backup          = "backup"
	BackupDeleted   = "backup_deleted" // early, for lack of space
	Restore         = "restore"
	LikelyCause     = "likely_cause" // of a shortage; apart from its alarm, which all accounts may see
	// Passed stands for a warning that has ended too soon to be recorded as one. Like that, it may name something of any account.
	Passed = "passed"

	// The leader records these requests once it has carried them out.
	StreamDeleted   = "stream_deleted"
	StreamPurged    = "stream_purged"
	ConsumerDeleted = "consumer_deleted" // a durable one

	// These are about the subjects of a stream that expects regular messages. An event with a count may stand for many subjects.
	SubjectSilent   = "subject_silent"
	SubjectReturned = "subject_returned"
	SilenceEnded    = "silence_ended" // without a new message

	// NoResponse comes from a Follower, and not from a member.
	NoResponse = "no_response"

	// These have a beginning and an end.
	NotServing = "not_serving"
	MemberDown = "member_down" // its subject is the other member
	BridgeDown = "bridge_down"
	Refusing   = "refusing" // publishes, for lack of free space
)
