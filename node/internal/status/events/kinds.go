package events

// The kinds of events that are no problems of the status. Their values are released in JSON.
const (
	Start           = "start"
	StartAfterCrash = "start_after_crash"
	StartAfterBoot  = "start_after_reboot" // or after a power failure, without an orderly stop
	Stop            = "stop"
	StopAfterError  = "stop_after_error"
	Leader          = "leader"
	Members         = "members" // the member list has changed
	Healed          = "healed"
	Founding        = "founding"
	Reloaded        = "reloaded"
	Upgrade         = "upgrade"
	Backup          = "backup"
	Restore         = "restore"

	// These have a beginning and an end.
	NotServing = "not_serving"
	MemberDown = "member_down" // its subject is the other member
	BridgeDown = "bridge_down"
)
