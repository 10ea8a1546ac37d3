package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/mesh/transport"
	"holdfast/node/config"
	"holdfast/node/internal/embedding/natsembed"
	"holdfast/test/wait"
	"holdfast/wal"
)

// The system alone does not say that a wrong name, or the service's sandbox, is the cause, or
// what may go from a full disk.
func TestWhatMayBeWrongIsSaid(t *testing.T) {
	cfg := config.Default()
	cfg.NATS.Listen = "192.0.2.1:0"
	_, elsewhere := natsembed.OpenLinks(cfg, natsembed.Options{Logger: slog.New(slog.DiscardHandler)})
	for _, c := range []struct {
		err  error
		want string
	}{
		{elsewhere, "`name`"},
		{&os.PathError{Op: "mkdir", Path: "/srv/disk/holdfast", Err: syscall.EROFS}, "ReadWritePaths="},
		{&os.PathError{Op: "open", Path: "/var/lib/holdfast/lock", Err: syscall.EROFS}, "read-only after errors"},
		{fmt.Errorf("grow the store: %w", wal.ErrDiskFull), "`store_limit_mb`"},
		{fmt.Errorf("create store: %w", wal.ErrDiskFull), "quarantine/"},
	} {
		if err := advised(c.err, "n1"); !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: no %s", err, c.want)
		}
	}
}

// A process that was given another member's machine and this member's name refuses this one
// as this one refuses it, and status says so of the member that is missing. A third member knows
// which of the two it is linked with.
func TestANamesakeDoesNotEndTheNode(t *testing.T) {
	n := startIncluded(t, "")
	defer n.Kill()
	var present *session
	if err := n.call(func() { present = n.environment.session }); err != nil {
		t.Fatal(err)
	}
	refusedBy := func(name string) {
		n.refused(present, &transport.RefusedError{By: name, Member: n.config.Name, Peer: "n2", Reason: transport.ReasonDuplicate})
	}
	refusedBy(n.config.Name)
	ended := false
	var shown *transport.RefusedError
	if err := n.call(func() {
		ended, _ = n.member.Ended()
		shown = n.peers.Refusal("n2")
	}); err != nil || ended {
		t.Fatalf("a namesake ends the node: %v", err)
	}
	if shown == nil || !strings.Contains(shown.Error(), transport.ReasonDuplicate.String()) {
		t.Errorf("n2 is missing for %v", shown)
	}
	refusedBy("another")
	if err := n.Err(); !errors.Is(err, ErrRefused) {
		t.Errorf("refused by another member, the node ends with %v", err)
	}
}

func TestTheStatusSaysWhyAMissingMemberIsRefused(t *testing.T) {
	t.Parallel()
	nodes := startThree(t)
	nodes[1].Kill()
	n := nodes[0]
	wait.Until(t, 30*time.Second, "the status shows the refusal", func() bool {
		_ = n.call(func() { // a refusal that is not renewed expires
			n.refused(n.environment.session, &transport.RefusedError{By: "n1", Member: "n1", Peer: "n2", Reason: transport.ReasonDuplicate})
		})
		return strings.Contains(n.Status().Members[1].Reason, transport.ReasonDuplicate.String())
	})
}

// While the loop stands still, because the disk hangs for example, nothing can be handed
// over or finished.
func TestAStopEndsInTime(t *testing.T) {
	n := startIncluded(t, "")
	goOn := make(chan struct{})
	n.mail.call(func() { <-goOn })
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	stopped := make(chan error, 1)
	go func() { stopped <- n.Stop(ctx) }()
	select {
	case err := <-stopped:
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("stopped with %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Error("the stop waits for the loop")
	}
	close(goOn)
	n.Kill()
}

// Whoever waits until the node is ready connects at once.
func TestANodeServesOnceItLetsClientsIn(t *testing.T) {
	n := startIncluded(t, "")
	defer n.Kill()
	if err := n.call(func() {
		n.listens = false
		n.publishStatus(0)
	}); err != nil {
		t.Fatal(err)
	}
	if n.Status().Serving {
		t.Error("it serves")
	}
}

// Its store may take a while to close.
func TestANodeThatStopsDoesNotServe(t *testing.T) {
	n := startIncluded(t, "")
	awaitServing(t, n)
	n.Kill()
	if s := n.Status(); s.Serving || s.Waiting == "" {
		t.Errorf("%+v", s)
	}
}
