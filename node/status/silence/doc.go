// Package silence finds the subjects whose senders have stopped, in the streams that expect regular messages. It is pure.
//
// # The rule
//
// A subject falls silent at a sample if its last message is older than the stream's period, and if the site has served for
// that period, or for [MaxGrace]. It stays silent until it gets a message, loses its last message, or is no longer expected.
// If max_msgs or max_bytes removes messages before then, the sample lists the stream as a [ShortStream].
//
// # Restarts and elections
//
// The silent subjects of a stream are always those whose last message is not later than one time, the cutoff. So the index
// and that time give them back after a restart. The journal keeps the time in a [Mark].
//
// Every member runs a [Tracker], so an election changes nothing. All sample at the same times of the log, and so record the
// same events. A member that was away takes the [View] of one that was not, and reports nothing that the other has seen.
// A follower takes no sample before it has its leader's report, which usually has such a View.
//
// If the first sample after an absence finds no fresh View, the member repeats silences that another member has recorded. That can happen
// after an outage of the site, to a leader that was paused, and under a leader of 1.1, whose reports have no View.
package silence
