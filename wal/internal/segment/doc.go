// Package segment manages a store's segment file, which makes commits durable and keeps the large
// entries.
//
// The first block of the file identifies it. The other blocks are free, belong to a large entry, or
// are part of one of the two active segments. A segment is a list of extents that were allocated in
// advance, and the index names it before it is used. A commit appends one frame to a segment and
// syncs the file ([Log]).
//
// Blocks have 4 KiB. The small segment takes the frames without a large entry. It is a ring of up to 4 MiB, because a
// sync is faster in blocks that were written before. The large segment grows with the load, up to 24 MiB. With only one
// segment, small frames would leave tiny gaps between the large entries. file.go and frame.go draw the formats.
//
// The free blocks are not stored. They are the blocks that the index does not name.
//
// A transaction of the index later takes over the frames: small entries by value, and large entries
// by reference. The blocks of a large entry then stay until the entry is dropped. All other blocks of
// those frames are free again ([Pool]).
//
// [File.ReadEntry] may be called by any goroutine. Everything else belongs to the goroutine that commits.
// While a second goroutine does upkeep, that one has the Pool, [File.WriteCached] and [File.SyncBesideFrames].
package segment
