package integration

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	holdfastnode "holdfast/node"
	"holdfast/test/tier"
)

// reload sends SIGHUP, and waits until the node has applied its file.
func (n *node) reload(t *testing.T) {
	t.Helper()
	reloads := func() int {
		log, _ := os.ReadFile(n.log())
		return strings.Count(string(log), `msg="configuration reloaded"`)
	}
	before := reloads()
	n.signal(t, syscall.SIGHUP)
	eventually(t, callLimit, n.name+" does not reload", func() error {
		if reloads() == before {
			return fmt.Errorf("its log ends with:\n%s", n.lastLines(3))
		}
		return nil
	})
}

// wantStatusText waits until `holdfast status` prints the text, or no longer prints it.
func (n *node) wantStatusText(t testing.TB, text string, printed bool) {
	t.Helper()
	eventually(t, readyLimit, fmt.Sprintf("status of %s has %q: want %v", n.name, text, printed), func() error {
		return n.compareStatusText(text, printed)
	})
}

// compareStatusText returns an error unless the status has the text, or lacks it, as printed says.
func (n *node) compareStatusText(text string, printed bool) error {
	var out strings.Builder
	if err := holdfastnode.PrintStatus(&out, n.monitorAddress(), false); err != nil || strings.Contains(out.String(), text) != printed {
		return fmt.Errorf("%v\n%s", err, &out)
	}
	return nil
}

// TestSecretRotatesByRestarts rotates a secret that a reload cannot see, such as a systemd credential.
func TestSecretRotatesByRestarts(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	c.waitFormed(t)
	old := c.secretFile
	c.secretFile += ".new"
	if err := os.WriteFile(c.secretFile, []byte(randomWord()+randomWord()), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, n := range c.nodes {
		n.stop(t)
		write(t, n.path("holdfast.toml"), strings.Replace(c.toml(n), "[cluster]\n", fmt.Sprintf("[cluster]\nprevious_secret_file = %q\n", old), 1))
		n.start(t)
		c.waitFormed(t)
		if i == 0 {
			n.wantStatusText(t, "replace the secret file on n2, n3 ", true)
		}
	}
	for _, n := range c.nodes {
		n.wantStatusText(t, "secret", false)
	}

	stale := c.nodes[0]
	stale.stop(t)
	c.secretFile = old
	stale.configure(t, c)
	stale.start(t)
	stale.wantStatusText(t, "secret", true)
	check(t, "a node with only the old secret serves", stale.mustStatus(t).Serving, false)
}

// TestMemberListChangesByReload changes the members only by editing files and reloading, while a
// client of n1 publishes. No publish fails.
//
//  1. n1 runs alone, with a file that has no member list and no secret.
//  2. One to three.
//  3. Three to five. The status names the member whose file still differs.
//  4. The secret is rotated, and a member restarts half-way.
//  5. Five to three, which removes the leader. It tells its operator that it serves no more.
//  6. A dead member is replaced.
//  7. Three to one. The member that was replaced comes back with its old file, and stays out.
func TestMemberListChangesByReload(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	s := tale{t: t}
	c := newCluster(t, 6)
	c.name, c.whenLost, c.retired = "holdfast", "", c.nodes
	n1, n2, n3, n4, n5, n6 := c.nodes[0], c.nodes[1], c.nodes[2], c.nodes[3], c.nodes[4], c.nodes[5]
	apply := func(nodes ...*node) {
		t.Helper()
		for _, n := range nodes {
			if n.configure(t, c); n.running() {
				n.reload(t)
			} else {
				n.start(t)
			}
		}
	}
	stored := newLedger()
	settled := func(when string) {
		t.Helper()
		for _, n := range c.nodes {
			n.wantStatusText(t, "members:", true)
			n.wantStatusText(t, "member list:", false)
		}
		leader := c.waitFormed(t)
		check(t, "members "+when, len(leader.mustStatus(t).Members), len(c.nodes))
		before, _ := stored.counts()
		eventually(t, readyLimit, "nothing is acknowledged "+when, func() error {
			if acked, _ := stored.counts(); acked < before+3 {
				return fmt.Errorf("%v", stored.errors())
			}
			return nil
		})
		stored.wantNoneRefused(t, when)
	}

	s.step(1, "one node")
	c.nodes = []*node{n1}
	alone := fmt.Sprintf("store = %q\n[nats]\nlisten = %q\n[monitor]\nlisten = %q\n", n1.store(), n1.clientAddress(), n1.monitorAddress())
	if err := os.WriteFile(n1.path("holdfast.toml"), []byte(alone), 0o644); err != nil {
		t.Fatal(err)
	}
	n1.start(t)
	c.waitFormed(t)
	client := newClient(t, n1)
	client.create(jetstream.StreamConfig{})
	load, ctx := startLoad(t, stored)
	load.publishers(t, ctx, client.nc, 1, client.subject("a"), callLimit)

	s.step(2, "one to three")
	c.nodes = []*node{n1, n2, n3}
	apply(n2, n1)
	n1.wantStatusText(t, "waiting for n3 to join", true)
	apply(n3)
	settled("with three")

	s.step(3, "three to five")
	c.nodes = []*node{n1, n2, n3, n4, n5}
	apply(n3, n5, n1)
	n1.wantStatusText(t, "[n1 n2 n3] on n2", true)
	apply(n4, n2)
	settled("with five")

	s.step(4, "another secret")
	c.secretFile += ".new"
	if err := os.WriteFile(c.secretFile, []byte(randomWord()+randomWord()), 0o600); err != nil {
		t.Fatal(err)
	}
	followers := c.others(n1, c.waitFormed(t))
	late := followers[0]
	apply(c.others(late)...)
	n1.wantStatusText(t, "replace the secret file on "+late.name+" ", true)
	late.stop(t)
	late.start(t) // with the old secret
	settled("with two secrets")
	apply(late)
	n1.wantStatusText(t, "secret", false)
	late.stop(t)
	late.start(t)
	settled("with the new secret")

	s.step(5, "five to three")
	eventually(t, readyLimit, "n5 does not lead", func() error {
		if c.waitFormed(t) != n5 {
			return fmt.Errorf("the response is %s", client.api("STREAM.LEADER.STEPDOWN."+client.stream, `{"placement":{"preferred":"n5"}}`))
		}
		return nil
	})
	c.nodes = []*node{n1, n2, n3}
	apply(n2, n1, n3)
	settled("without the leader")
	n5.wantStatusText(t, "this node is not a member of the cluster", true)
	check(t, "the removed member serves", n5.mustStatus(t).Serving, false)
	n4.stop(t)
	n5.stop(t)

	s.step(6, "n6 instead of a dead member")
	dead := c.others(n1, c.waitFormed(t))[0]
	dead.kill(t)
	c.nodes = append(c.others(dead), n6)
	apply(c.nodes...)
	settled("with n6")

	s.step(7, "three to one")
	dead.start(t)
	all := slices.Clone(c.nodes)
	c.nodes = []*node{n1}
	apply(all...)
	settled("alone again")
	dead.wantStatusText(t, "is not among the members", true)
	check(t, "the replaced member serves", dead.mustStatus(t).Serving, false)
	load.finish()
	stored.wantNoneRefused(t, "in the end")
	stored.verify(t, n1, client.stream)
}
