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
//     one. It uses the median of the members' wall clocks, or the newest timestamp if that is later.
//   - The leader slews the clock towards that median by a twentieth of the time that passes. One
//     wrong clock among three linked members, or two among five, has no effect. Whatever the wall
//     clocks do, a duration takes between 20/21 and 20/19 of its true length.
//
// The clock cannot go back: the leader only adds positive amounts to it, a front end's timestamp
// is at least one above the last, and the state machine raises a timestamp that is not.
//
// # When it steps forward
//
// The clock steps forward, and logs that, in two cases: when it is more than a day behind the
// median, and when it is more than ten seconds behind on the first day after it was set. The second
// case is for machines without a hardware clock. They start with an old date, such as that of
// their shutdown, and learn the right date from the network later. The time in which all members
// were down then counts as passed. The first day ends when a process that has run for a day leads.
// After that the clock does not step for less than a day, because an age that ends too early
// deletes messages and an age that ends too late does not.
//
// A median that is more than ten years ahead counts only after it has been so for an hour. The
// exception is a log that shows a time before 2020, as on a new machine that starts in 1970.
//
// # Limits
//
// If a majority of the wall clocks is wrong in the same direction, the times of messages are
// wrong too, and they drift back slowly once the clocks are right. A restart of all members
// together may lengthen or shorten a wait by as much as the median is wrong, at that time or
// during the following day.
package logclock
