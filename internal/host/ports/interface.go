package ports

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// InterfaceIndex returns the index to which SO_BINDTODEVICE would bind a socket now, or 0 if no network interface has that
// name. Like that option, it knows alternative names, and cuts a long name. After an error, nothing is known.
func InterfaceIndex(name string) (int, error) {
	request, err := unix.NewIfreq(name[:min(len(name), unix.IFNAMSIZ-1)])
	if err != nil {
		return 0, err
	}
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, os.NewSyscallError("socket", err)
	}
	defer unix.Close(socket)
	err = unix.IoctlIfreq(socket, unix.SIOCGIFINDEX, request)
	if errors.Is(err, unix.ENODEV) {
		return 0, nil
	}
	return int(request.Uint32()), os.NewSyscallError("ioctl", err)
}
