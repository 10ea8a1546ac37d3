package fsys

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// maxParts is IOV_MAX of Linux.
const maxParts = 1024

// WritePartsAt is WriteAt for bytes that lie in several slices. None of them may be empty.
func WritePartsAt(file *os.File, parts [][]byte, at int64) error {
	if len(parts) == 1 {
		_, err := file.WriteAt(parts[0], at)
		return err
	}
	for len(parts) > 0 {
		n, err := unix.Pwritev(int(file.Fd()), parts[:min(len(parts), maxParts)], at)
		switch {
		case err == unix.EINTR:
			continue
		case err != nil:
			return &os.PathError{Op: "write", Path: file.Name(), Err: err}
		case n == 0:
			return io.ErrShortWrite
		}
		_, parts = SplitParts(parts, int64(n))
		at += int64(n)
	}
	return nil
}

// SplitParts returns the first so many bytes of some slices, and the rest. It leaves parts unchanged.
func SplitParts(parts [][]byte, bytes int64) (first, rest [][]byte) {
	for i, part := range parts {
		if bytes == 0 {
			return parts[:i], parts[i:]
		}
		if bytes < int64(len(part)) {
			return append(parts[:i:i], part[:bytes]), append([][]byte{part[bytes:]}, parts[i+1:]...)
		}
		bytes -= int64(len(part))
	}
	return parts, nil
}
