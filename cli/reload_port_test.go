package cli

import (
	"net/netip"
	"os"
	"strconv"
	"syscall"
	"testing"

	"holdfast/node/config"
)

// A child of the process has a copy of each socket until it has started its program. The node could not listen on its
// port again meanwhile, and would stop.
func TestAReloadOfASingleNodeKeepsItsMeshPort(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 1)
	s.start()
	mesh := netip.MustParseAddrPort(sure(config.Load(s.config(1), config.Overrides{})).Cluster.Listen)
	copies := 0
	for _, entry := range sure(os.ReadDir("/proc/self/fd")) {
		socket := sure(strconv.Atoi(entry.Name()))
		name, _ := syscall.Getsockname(socket) // most are no sockets
		bound, is := name.(*syscall.SockaddrInet4)
		if is && bound.Addr == mesh.Addr().As4() && bound.Port == int(mesh.Port()) {
			defer syscall.Close(sure(syscall.Dup(socket)))
			copies++
			break
		}
	}
	equal(t, "the copies of the mesh's socket", copies, 1)
	s.reload()
}
