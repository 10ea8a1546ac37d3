package cli

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// hasOwnMachine reports whether the test is root of a network and of mounts of its own. If not, it runs the test so.
func hasOwnMachine(t *testing.T) bool {
	const marker = "HOLDFAST_TEST_OWN_MACHINE"
	if os.Getenv(marker) != "" {
		socket := sure(unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0))
		defer unix.Close(socket)
		loopback := sure(unix.NewIfreq("lo"))
		loopback.SetUint16(unix.IFF_UP)
		if err := unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, loopback); err != nil {
			t.Fatal(err)
		}
		return true
	}
	t.Parallel()
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), marker+"=1")
	child.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
	}
	var out strings.Builder
	child.Stdout, child.Stderr = &out, &out
	if err := child.Start(); err != nil {
		t.Skipf("this account gets no namespaces: %v", err)
	}
	if err := child.Wait(); err != nil {
		t.Errorf("%v\n%s", err, &out)
	}
	return false
}
