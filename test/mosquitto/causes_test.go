package mosquitto

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

func (s *fileSite) awaitStatus(want string) {
	s.t.Helper()
	wait.For(s.t, servers.Timeout, "the status has "+want, func() error {
		if text := s.Status().String(); !strings.Contains(text, want) {
			return fmt.Errorf("it is\n%s", text)
		}
		return nil
	})
}

func TestADiskThatOtherFilesFillIsNotBlamedOnAQueue(t *testing.T) {
	tier.Long(t)
	if !tier.HasOwnMachine(t) {
		return
	}
	s := &fileSite{Node: inprocess.New(t, servers.Cluster{Tables: includeTable}), t: t, address: local4 + ":1883"}
	must(t, os.MkdirAll(s.Member.Store, 0o700))
	must(t, syscall.Mount("tmpfs", s.Member.Store, "tmpfs", 0, "size=64m,mode=700"))
	t.Cleanup(func() { must(t, syscall.Unmount(s.Member.Store, syscall.MNT_DETACH)) })
	s.Write("mosquitto.conf", fileOf(local4))
	s.Start()
	defer s.Shutdown()
	s.AwaitServing()
	s.logIn(loginOf("", "reader"), "news")
	publisher := s.logIn(loginOf("", "publisher"))

	var disk syscall.Statfs_t
	must(t, syscall.Statfs(s.Member.Store, &disk))
	must(t, os.WriteFile(filepath.Join(s.Member.Store, "other"), make([]byte, int64(disk.Bavail)*int64(disk.Bsize)-1<<20), 0o600))
	for s.Status().Shortage == "" { // the store's files have some free space
		if publisher.tryPublish("news", 20_000) != "acknowledged" {
			break
		}
	}
	s.awaitStatus("the likely cause is other files on this member's disk")
}

func TestDevicesWhoseUserIsTheirClientIDAreToldToGetOwnUsers(t *testing.T) {
	tier.Long(t)
	s := startFileSite(t, servers.Cluster{}, "")
	s.edit("mosquitto.conf", s.settings+"use_username_as_clientid true\n")
	last := s.logIn(loginOf("pump", "pump-0"))
	for i := 1; i <= 6; i++ {
		next := s.logIn(loginOf("pump", fmt.Sprint("pump-", i%2)))
		last.awaitEnd(last.socket)
		last = next
	}
	_, port, _ := strings.Cut(s.address, ":")
	s.awaitStatus("at port " + port + ", use_username_as_clientid")
}
