package fsys

import (
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// maxFolioBytes is the largest unit of the page cache on a machine with pages of 4 KiB.
const maxFolioBytes = 2 << 20

// Rereader reads a file through the page cache, and repeats a failed read on the device. The kernel
// fills its cache in folios of many blocks, and one bad sector fails every read of its folio. Any
// goroutine may use a Rereader.
type Rereader struct {
	File   *os.File
	Cached io.ReaderAt // reads File through the page cache

	// failed has the offsets at which the cache has failed, divided by maxFolioBytes. The device comes
	// first there, because a disk can take seconds for each error.
	failed sync.Map
}

// NewRereader returns a Rereader of an open file.
func NewRereader(file *os.File) *Rereader { return &Rereader{File: file, Cached: file} }

// ReadAt fills dst, or fails. It returns an error of the medium only if both ways of reading have one.
func (r *Rereader) ReadAt(dst []byte, at int64) (int, error) {
	if _, failed := r.failed.Load(at / maxFolioBytes); failed {
		n, err := r.readDevice(dst, at)
		if IsMediumError(err) { // the cache may have bytes that the medium has lost since
			return r.Cached.ReadAt(dst, at)
		}
		return n, err
	}
	n, err := r.Cached.ReadAt(dst, at)
	if !IsMediumError(err) {
		return n, err
	}
	r.failed.Store(at/maxFolioBytes, true)
	return r.readDevice(dst, at)
}

func (r *Rereader) readDevice(dst []byte, at int64) (int, error) {
	var device Device
	device.Open(r.File)
	defer device.Close()
	return device.ReadAt(dst, at)
}

// readPages repeats a failed read of a file without direct I/O, in single pages of the cache. The file
// gets no more read-ahead, which would build the large folio again.
func readPages(file *os.File, dst []byte, at int64) (int, error) {
	from := at / maxFolioBytes * maxFolioBytes
	to := (at + int64(len(dst)) + maxFolioBytes - 1) / maxFolioBytes * maxFolioBytes
	// Advice that fails leaves the read to fail again.
	_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_RANDOM)
	_ = unix.Fadvise(int(file.Fd()), from, to-from, unix.FADV_DONTNEED) // it drops only whole folios
	return file.ReadAt(dst, at)
}
