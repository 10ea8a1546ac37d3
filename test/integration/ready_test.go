package integration

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// systemd stands in for the one that starts a node.
type systemd struct{ *net.UnixConn }

// underSystemd has the node tell a stand-in how it is.
func underSystemd(t *testing.T, n *node) systemd {
	t.Helper()
	path := n.path("notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { socket.Close() })
	n.wrapper = []string{"env", "NOTIFY_SOCKET=" + path}
	return systemd{socket}
}

// ready reports whether the node has said that it is ready, among all that it said until now.
func (s systemd) ready(t *testing.T) bool {
	t.Helper()
	message := make([]byte, 1<<12)
	for {
		if err := s.SetReadDeadline(time.Now().Add(time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		size, err := s.Read(message)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return false
		case err != nil:
			t.Fatal(err)
		case strings.Contains(string(message[:size]), "READY=1"):
			return true
		}
	}
}

// TestReadyMeansCaughtUp: who restarts the nodes one after the other goes on when a node is
// ready. One that still lacks what was published is not: without the next one, nothing would
// be acknowledged.
//
//  1. n3 is off while 30 MB are published.
//  2. It comes back with a store that has no room for them. It serves clients, through the
//     leader, and is not ready.
//  3. With room it catches up, and is.
func TestReadyMeansCaughtUp(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	s := tale{t: t}
	c := startCluster(t, 3)
	n3 := c.nodes[2]
	told := underSystemd(t, n3)

	s.step(1, "n3 is off")
	n3.stop(t)
	client := newClient(t, c.waitReady(t))
	client.create(jetstream.StreamConfig{})
	for i := range 60 {
		payload := fmt.Sprintf("%0500000d", i)
		eventually(t, readyLimit, "a publish is not acknowledged", func() error {
			_, err := client.js.Publish(t.Context(), client.subject("a"), []byte(payload), jetstream.WithMsgID(fmt.Sprint(i)))
			return err
		})
	}

	s.step(2, "n3 has no room")
	n3.limitStore(t, c, 16)
	n3.start(t)
	c.waitReady(t)
	eventually(t, readyLimit, "n3 has room", func() error {
		if status, err := n3.status(); err != nil || status.Shortage == "" {
			return fmt.Errorf("applied %d, %v", status.Applied, err)
		}
		return nil
	})
	if told.ready(t) {
		t.Errorf("ready, with %d of %d applied", n3.mustStatus(t).Applied, c.nodes[0].mustStatus(t).Applied)
	}

	s.step(3, "n3 has room")
	n3.stop(t)
	n3.limitStore(t, c, 0)
	last := c.nodes[0].mustStatus(t).Commit
	n3.start(t)
	eventually(t, readyLimit, "n3 is not ready", func() error {
		if !told.ready(t) {
			return errors.New("it has not said so")
		}
		return nil
	})
	if applied := n3.mustStatus(t).Applied; applied < last {
		t.Errorf("ready, with %d of %d applied", applied, last)
	}
}
