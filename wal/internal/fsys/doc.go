// Package fsys is what a store needs from the file system: durable changes of names, allocation
// and release of blocks, memory maps whose faults become errors, and the handling of file systems
// that differ from ext4. It knows no format of the store.
package fsys
