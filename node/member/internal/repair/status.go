package repair

// Status describes the repairs of one member.
type Status struct {
	// Repaired counts the log entries that this process has repaired, and RepairedBytes their unreadable bytes.
	Repaired, RepairedBytes uint64
	// Failing says that the disk has needed so many repairs that the member avoids leading.
	Failing bool
	// Waiting counts the entries with unreadable bytes that are not repaired yet. It leaves out those
	// whose unreadable bytes belong to no message.
	Waiting int
	// Absent names the members that may have the last good copy of a waiting entry, and do not respond.
	// It is sorted.
	Absent []string
	// Obstacle says why the waiting entries are not repaired, and what helps. It is "" while repairs
	// make progress.
	Obstacle string
}
