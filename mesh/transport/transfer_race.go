//go:build race

package transport

import (
	"errors"
	"syscall"
)

// transfer uses the ordinary calls here, from which the race detector learns that a read follows its write.
func transfer(call, fd uintptr, bytes []byte) (int, syscall.Errno) {
	move := syscall.Write
	if call == syscall.SYS_READ {
		move = syscall.Read
	}
	for {
		n, err := move(int(fd), bytes)
		errno, _ := errors.AsType[syscall.Errno](err)
		if errno != syscall.EINTR {
			return max(n, 0), errno
		}
	}
}
