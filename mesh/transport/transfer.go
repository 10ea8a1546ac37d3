//go:build !race

package transport

import (
	"syscall"
	"unsafe"
)

// transfer reads or writes a socket that never blocks. It does not announce the system call to Go's
// scheduler, whose monitor thread would wake up and poll for as long as the process is busy.
func transfer(call, fd uintptr, bytes []byte) (int, syscall.Errno) {
	for {
		n, _, errno := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(bytes))), uintptr(len(bytes)))
		if errno == 0 {
			return int(n), 0
		}
		if errno != syscall.EINTR {
			return 0, errno
		}
	}
}
