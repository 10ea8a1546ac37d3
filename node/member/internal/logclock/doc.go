// Package logclock keeps the clock of the log, from which a leader takes the timestamps of entries.
// A [Clock] belongs to the process and outlives its sessions. Its owner calls Tick on every tick,
// Lead when the member begins to serve, Linked for every new link, and Receive for every report.
//
// # Why the log has a clock of its own
//
// The timestamps of entries decide ack waits, back-offs, ages and the duplicate window, so that
// every member decides alike. Timestamps must not go back. Wall clocks do: they can be wrong by
// hours, they jump when somebody sets them, and they differ from leader to leader. Suppose that
// a leader used its wall clock, and waited whenever that was behind the newest timestamp. Then
// time would stop for as long as its predecessor's clock was ahead. A leader whose clock is ahead
// would end every wait at once, and delete messages whose max_age somebody relies on.
//
// # How it runs
//
// The clock is set once. Then it runs at the rate of the leader's monotonic clock, and passes
// from leader to leader:
//
//   - The leader reports the clock to its followers every second, and they keep it running with
//     their own monotonic clocks. A new leader continues from there, and never starts below the
//     newest timestamp. A change of leader loses or gains only the time that a report was in flight.
//   - A member that starts takes the clock from the first linked member that knows it. A leader
//     sets the clock only if no member knows it, because all restarted together or there is only
//     one. It continues from the newest timestamp, and adds the time in which all members were down,
//     according to the median of their wall clocks. It does not believe a downtime of a year or more.
//   - The leader slews the clock by a twentieth of the time that passes, to keep the date at that
//     median. A report that is less than a second behind counts as agreeing, because it may have been in
//     flight that long. Beyond that, one wrong clock among three linked members, or two among five, has no
//     effect. Whatever the wall clocks do, a duration takes between 20/21 and 20/19 of its true length.
//
// The clock cannot go back: the leader only adds positive amounts to it, a front end's timestamp
// is at least one above the last, and the state machine raises a timestamp that is not.
//
// # Dates
//
// Clients see and name dates. A date is the log's time plus an offset, which is replicated state.
// When the median has been more than ten seconds from the date, and steady, for ten seconds, the
// leader records a new offset in the log. So dates follow the wall clocks in both directions, a
// shorter glitch changes no date, and no duration changes. A median before 2020 is ignored.
//
// # Downtime
//
// A clock that was behind and is right again looks like downtime. So a start sets the log's time to the
// median minus the peak offset, the highest that the log has recorded. Suppose that a message was stored
// under right clocks. The peak is then at least the true time minus the log's time of that moment. So
// unless the clocks are ahead, no start makes the message older than it is, apart from the ten seconds
// that need no correction. A leader records a new peak at once, before the date follows.
//
// # When the clock steps forward
//
// A step ends waits and deletes messages by their age. So a running clock steps only if the log began
// before 2020, as on a machine that first started in 1970, and the date becomes known.
//
// # Limits
//
// Only the wall clocks can tell how long all members were down. If most are ahead at such a start, by
// less than a year, every wait ends earlier by that much. If they are behind, or were ahead at an earlier
// time, the downtime counts only in part, and waits end later. If they were further behind at every
// earlier time, the difference counts as downtime.
package logclock
