// Package transfer sends a snapshot of the leader's store to a member that asks for it.
//
// The snapshot travels as numbered chunks. The [Receiver] writes them to a staged file and
// acknowledges each one. Only a few chunks are in flight, so both sides need little memory and the
// receiver's disk sets the pace. The [Sender] keeps every chunk until it is acknowledged. If the
// link breaks, the receiver asks for the rest over the next link between the same two sessions.
//
// Both sides use the disk only in the background. The receiver's current store stays untouched:
// the membership core decides when to ask for a snapshot, and whether to install it.
//
// Each side gives up after 10 s of silence. The receiver checks the announced size before it writes. While clients
// publish much, the sender paces itself. It must not be too slow, because its store and the receiver's backlog grow
// until the transfer ends.
//
// A session has one Sender and one Receiver. It passes frames to [Dispatch], reports links to them,
// ticks them, and closes them once no background work is running.
//
// [Backups] prepares the same kind of snapshot for `holdfast backup`, on any member.
package transfer
