// Package fsys is what a store needs from the file system: durable changes of names, allocation
// and release of blocks, memory maps whose faults become errors, and the handling of file systems
// that differ from ext4. It knows no format of the store.
//
// These file systems differ:
//
//   - btrfs copies on write, so allocated blocks would be no reserve. The store sets the attribute C on its directory
//     and its new files, which also turns off btrfs's checksums. After a btrfs snapshot, each block is still copied
//     once.
//   - ZFS always copies on write, so there is no reserve. The node warns of that.
//   - Without O_DIRECT, frames go through the page cache.
//   - Without fallocate, the files grow without blocks, so there is no reserve.
//   - Without hole punching, each file reuses only its own free space, and only the end of the segment file is returned.
//     On a full disk, packing then goes only as fast as new entries fill the freed pages.
//   - A file system that reports no size counts as having space.
package fsys
