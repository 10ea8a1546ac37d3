package fsys

import (
	"errors"
	"io"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// directAlignment suits the memory, offsets and sizes of direct I/O on all common devices.
const directAlignment = 4096

// Aligned returns memory for direct I/O.
func Aligned(size int) []byte {
	memory := make([]byte, size+directAlignment)
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(memory))) % directAlignment)
	return memory[skip : skip+size : skip+size]
}

// IsAligned reports whether memory begins where direct I/O may begin.
func IsAligned(memory []byte) bool {
	return uintptr(unsafe.Pointer(unsafe.SliceData(memory)))%directAlignment == 0
}

// IsMediumError reports whether a read failed because the device or the file system has bad data there.
func IsMediumError(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENODATA) || errors.Is(err, syscall.EILSEQ) || errors.Is(err, syscall.EBADMSG)
}

// Device reads a file from its medium, and leaves the page cache as it is. Without direct I/O, it asks
// the kernel to forget the bytes before and after it reads them.
type Device struct {
	file   *os.File
	direct *os.File // nil: there is no direct I/O
	buffer []byte
}

// Open begins to read an open file. The caller calls Close, and may then call Open again.
func (d *Device) Open(file *os.File) {
	d.file = file
	d.direct, _ = os.OpenFile(file.Name(), os.O_RDONLY|syscall.O_DIRECT, 0)
	if same, _ := Names(file.Name(), file); !same {
		d.Close()
	}
}

// Close releases the descriptor for direct I/O.
func (d *Device) Close() {
	if d.direct != nil {
		d.direct.Close() // nothing was written
		d.direct = nil
	}
}

// ReadAt fills dst, or fails.
func (d *Device) ReadAt(dst []byte, at int64) (int, error) {
	skip := int(at % directAlignment)
	from, size := at-int64(skip), (skip+len(dst)+directAlignment-1)/directAlignment*directAlignment
	if d.direct != nil {
		if len(d.buffer) < size {
			d.buffer = Aligned(size)
		}
		n, err := d.direct.ReadAt(d.buffer[:size], from)
		if n >= skip+len(dst) {
			return copy(dst, d.buffer[skip:]), nil
		}
		if err == io.EOF || IsMediumError(err) {
			return 0, err
		}
		d.Close() // the file system only accepted the flag
	}
	forget := func() { _ = unix.Fadvise(int(d.file.Fd()), from, int64(size), unix.FADV_DONTNEED) }
	forget()
	defer forget()
	n, err := d.file.ReadAt(dst, at)
	if IsMediumError(err) {
		return readPages(d.file, dst, at)
	}
	return n, err
}
