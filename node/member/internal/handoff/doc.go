// Package handoff changes the leader on purpose. A leader hands off when its process stops, when a client
// asks it to step down, and when package fitness finds a better leader.
//
// The leader pauses: it takes no messages and proposes nothing, so that a voter can catch up. It then asks
// that voter to lead. Its front ends keep their role until the member has applied an entry of the next
// term, so they respond to everything that was applied. The members send all other messages to the next
// leader; see package forward. If no voter takes over, the leader continues where it paused.
//
// A session has one [Coordinator]. The session ticks it, passes it frames and links, and calls Settle.
package handoff
