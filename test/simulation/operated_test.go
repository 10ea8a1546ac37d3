package simulation

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"holdfast/node/member"
	"holdfast/node/offline"
	"holdfast/protocol"
	"holdfast/test/tier"
	"holdfast/wal"
)

var operatedRuns = flag.Uint64("operated", 12, "how many runs TestOperatorsActInAnyOrder makes")

// operated is a world of five hosts in which operators act. n1, n2 and n3 have formed a cluster that
// waits for an operator after a lost majority. n4 and n5 are off, and blank.
type operated struct {
	*world
	backup [][]byte // the chunks of the last backup

	pending map[string]protocol.Mark // the probes' messages in flight, and where each was first applied
	acks    []acknowledgement
	parents map[protocol.Lineage]protocol.Lineage
	// overriders are the founders of the lineages for which an operator named members absent.
	overriders map[protocol.Lineage]string

	restores int  // how often a backup was restored
	returned bool // an old store has returned
}

// misled reports whether a founder cannot know what was acknowledged.
func (o *operated) misled() bool { return o.returned || o.restores > 1 }

func names(list string) []string { return strings.Fields(list) }

func newOperated(t *testing.T, seed uint64) *operated {
	o := &operated{pending: map[string]protocol.Mark{}, parents: map[protocol.Lineage]protocol.Lineage{}, overriders: map[protocol.Lineage]string{}}
	o.world = calmWorld(t, seed, func(p *plan) { p.hosts, p.operated, p.wait, p.kinds = 5, true, true, nil })
	o.applied = o.entryApplied
	for i, h := range o.hosts {
		h.list, h.restarting = names("n1 n2 n3"), i < 3
		o.after(0, (&probe{operated: o, client: o.newClient(h)}).publish)
	}
	o.hosts[3].list, o.hosts[4].list = names("n1 n2 n3 n4 n5"), names("n1 n2 n3 n4 n5")
	o.reach("n1 n2 n3")
	return o
}

func (o *operated) host(name string) *host {
	return o.hosts[slices.IndexFunc(o.hosts, func(h *host) bool { return h.name == name })]
}

func (o *operated) each(list string, act func(*host)) {
	for _, name := range names(list) {
		act(o.host(name))
	}
}

func (o *operated) pass(duration int64) { o.runUntil(o.now+duration, nil) }

// reach runs until exactly the listed hosts vote in one lineage, and then until a publish is acknowledged.
func (o *operated) reach(list string) {
	if !o.runUntil(o.now+30*second, func() bool { return o.whole(names(list)) }) {
		o.fail("%s do not form a cluster\n%s", list, o.standing())
	}
	o.serve(list)
}

// serve runs until a client of one of the listed hosts gets an acknowledgement.
func (o *operated) serve(list string) {
	from := len(o.acks)
	if !o.runUntil(o.now+30*second, func() bool {
		return slices.ContainsFunc(o.acks[from:], func(a acknowledgement) bool { return strings.Contains(list, a.text[1:3]) })
	}) {
		o.fail("%s do not serve\n%s", list, o.standing())
	}
}

// off kills a host's process, and keeps it from starting again.
func off(h *host) {
	h.crash()
	h.restarting = false
}

func (o *operated) heal() {
	for a, h := range o.hosts {
		for b := range o.hosts {
			o.network.unblock(a, b)
		}
		h.full = false
		h.restart(o.between(0, second))
	}
}

func (o *operated) isolate(h *host) {
	for _, way := range o.waysOf(h) {
		o.network.block(way[0], way[1])
	}
}

func (o *operated) found(h *host, without ...string) bool {
	p := h.process
	if p == nil || p.member.Found(without) != nil {
		return false
	}
	h.note("operator founds without %v", without)
	p.put(mailCall, func() {})
	return true
}

func (o *operated) discard(h *host) bool {
	p := h.process
	if p == nil {
		return false
	}
	_, err := p.member.Discard(p.member.Identity().Store.String())
	h.note("operator discards the store: %v", err)
	p.put(mailCall, func() {})
	return err == nil
}

// takeBackup asks a host for a backup, and gives it a second.
func (o *operated) takeBackup(h *host) {
	p := h.process
	if p == nil {
		return
	}
	b := &member.Backup{Failed: func(error) {}}
	b.Ready = func(export *wal.Export, _ uint64) {
		o.backup = nil
		for done := false; !done; {
			chunk, last, err := export.Next(1 << 20)
			if err != nil {
				o.fail("read the backup: %v", err)
			}
			o.backup, done = append(o.backup, chunk), last
		}
		p.put(mailCall, func() { p.member.EndBackup(b) })
	}
	p.put(mailCall, func() { p.member.BeginBackup(b) })
	o.pass(second)
}

// restore stops a host, moves its store away, and restores the backup there.
func (o *operated) restore(h *host) {
	off(h)
	h.note("operator restores the backup")
	o.restores++
	h.retired = append(h.retired, h.disk)
	h.mountBlank()
	chunks := o.backup
	err := wal.Restore(h.disk.folder, wal.Owner{Cluster: "simulated", Member: h.name}, wal.Options{MapBytes: 64 << 20, Random: o.random.Uint64}, 0, func() (chunk []byte, err error) {
		if len(chunks) == 0 {
			return nil, io.EOF
		}
		chunk, chunks = chunks[0], chunks[1:]
		return chunk, nil
	})
	if err != nil {
		o.fail("restore on %s: %v", h.name, err)
	}
}

// rename gives the store of one host the name of another, in which it then runs.
func (o *operated) rename(from, to *host) {
	off(from)
	off(to)
	from.note("operator renames the store to %s", to.name)
	if err := offline.Rename(io.Discard, from.disk.folder, to.name, "simulated"); err != nil {
		o.fail("rename %s: %v", from.name, err)
	}
	to.mountBlank()
	to.disk = from.disk
	from.mountBlank()
	to.edit(append(slices.DeleteFunc(slices.Clone(from.list), func(name string) bool { return name == from.name }), to.name), nil)
}

// act makes one random step of an operator, or one fault.
func (o *operated) act() {
	h, other := o.hosts[o.random.IntN(len(o.hosts))], o.hosts[3+o.random.IntN(2)]
	lists := []string{"n1 n2 n3", "n1", "n1 n4 n5", "n1 n2 n4", "n1 n2 n3 n4", h.name}
	list := names(lists[o.random.IntN(len(lists))])
	switch o.random.IntN(14) {
	case 0, 1:
		h.edit(list, nil)
	case 2:
		leaving := slices.DeleteFunc(slices.Clone(h.list), func(name string) bool { return slices.Contains(list, name) })
		for _, each := range o.hosts {
			if o.chance(0.8) {
				each.edit(list, leaving)
			}
		}
	case 3: // the host is to go on alone
		h.edit([]string{h.name}, nil)
		o.pass(second)
		fallthrough
	case 4:
		for range 32 {
			if o.found(h, slices.DeleteFunc(names("n1 n2 n3 n4 n5"), func(name string) bool { return name == h.name || o.chance(0.5) })...) {
				break
			}
		}
	case 5:
		o.discard(h)
	case 6:
		if o.takeBackup(h); o.backup != nil {
			h = o.hosts[o.random.IntN(len(o.hosts))]
			o.restore(h)
		}
	case 7:
		if h.process != nil && !settledStore(h).Lineage.Blank() && slices.Contains(h.list, h.name) && !slices.Contains(h.list, other.name) {
			o.rename(h, other)
			h = other
		}
	case 8:
		off(h)
		return
	case 9:
		off(h)
		h.retired = append(h.retired, h.disk)
		h.mountBlank()
		h.note("store is moved away")
	case 10:
		if len(h.retired) > 0 {
			off(h)
			h.disk, h.retired, h.left, o.returned = h.retired[0], h.retired[1:], nil, true
			h.note("an old store returns")
		}
	case 11, 12:
		o.partition(h)
	}
	h.restart(o.often(millisecond, 2*second))
}

// Operators edit lists, found, discard, restore, rename and bring back old stores, in any order with
// crashes, wipes and partitions.
func TestOperatorsActInAnyOrder(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for seed := uint64(1); seed <= *operatedRuns; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer reportViolation(t)
			o := newOperated(t, seed)
			for range 4 + seed%12 {
				o.act()
				o.pass(o.often(10*millisecond, 5*second))
			}
			o.checkSplit()
			o.checkRecovery()
		})
	}
}

// n2 has no space for the snapshot of the restored cluster, and is then its only survivor.
func TestRestoredStoreThatOutlivesItsClusterWaits(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	o := newOperated(t, 1)
	o.takeBackup(o.host("n1"))
	o.each("n1 n2 n3", off)
	o.host("n3").wipe()
	o.each("n1 n2", o.restore)
	n2 := o.host("n2")
	o.each("n1 n2 n3", (*host).start)
	n2.full = true
	o.serve("n1 n3")
	o.each("n1 n3", func(h *host) { off(h); h.wipe(); h.start() })
	n2.full = false
	o.pass(35 * second) // for 30 s it reports the lack of space
	if waiting := n2.process.member.View().Waiting; !strings.Contains(waiting, "a majority has lost its state (n1 and n3)") || !o.found(n2) {
		t.Fatalf("n2 says %q", waiting)
	}
	o.reach("n1 n2 n3")
}

// n1 goes on without n2 and n3, which then return.
func TestAbsentMembersStop(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	o := newOperated(t, 1)
	n1 := o.host("n1")
	o.each("n2 n3", off)
	n1.edit(names("n1"), nil)
	o.pass(2 * second)
	o.found(n1, "n2", "n3")
	o.reach("n1")
	if serving := o.checkSplit(); len(serving) != 1 || serving[0] != n1.process.member.Identity().Lineage {
		t.Errorf("%v serve\n%s", serving, o.standing())
	}
	o.checkRecovery()
}

// n4 has run alone from a backup. One follower gets the list of four, and in half of the runs so does n4.
func TestFollowerDoesNotForwardToAStrayNode(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	for seed := uint64(1); seed <= 4; seed++ {
		o := newOperated(t, seed)
		n4, follower := o.host("n4"), o.hosts[(o.leader().host.number+1)%3]
		o.takeBackup(follower)
		o.restore(n4)
		n4.edit(names("n4"), nil)
		n4.start()
		o.reach("n4")
		follower.edit(names("n1 n2 n3 n4"), nil)
		if seed%2 == 0 {
			n4.edit(names("n1 n2 n3 n4"), nil)
		}
		o.pass(5 * second)
		o.serve(follower.name)
		o.checkSplit()
		o.shutDown()
	}
}

// n1 gets the new list first and loses its store. Its network comes up late.
func TestBlankNodeWithTheNewListFoundsNothing(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, test := range map[string]struct {
		list, leaving string
		late          int64
	}{
		"alone":               {"n1", "", second / 2},
		"with two new nodes":  {"n1 n4 n5", "", 20 * second},
		"others are leaving":  {"n1", "n2 n3", 20 * second},
		"two replace the two": {"n1 n4 n5", "n2 n3", 20 * second},
	} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			o := newOperated(t, 1)
			n1 := o.host("n1")
			off(n1)
			n1.wipe()
			o.each("n2 n3", func(h *host) { o.network.block(h.number, 0) })
			if test.leaving == "" {
				o.isolate(n1)
			}
			o.each(test.list, func(h *host) { h.edit(names(test.list), names(test.leaving)); h.start() })
			o.pass(test.late)
			o.each("n1 n2 n3 n4 n5", func(h *host) { o.network.unblock(0, h.number) })
			o.each("n4 n5", func(h *host) { o.network.unblock(h.number, 0) })
			o.pass(second)
			o.each("n2 n3", func(h *host) { o.network.unblock(h.number, 0) })
			o.pass(10 * second)
			if len(o.parents) != 1 {
				t.Errorf("there are %d lineages\n%s", len(o.parents), o.standing())
			}
		})
	}
}
