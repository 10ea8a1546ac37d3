package node

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/mesh"
	"holdfast/node/config"
	"holdfast/node/internal/recovery/record"
	"holdfast/node/internal/status/monitorclient"
	"holdfast/node/internal/status/nodestatus"
	"holdfast/node/member"
	"holdfast/protocol"
	"holdfast/replication"
	"holdfast/wal"
)

const (
	// recordRetry is the pause after a write of the record has failed.
	recordRetry = 10 * time.Second
	// recordTimeout bounds how long a stop waits for the record's disk.
	recordTimeout = 3 * time.Second
	// emptyStartTimeout leaves time for a founder that pauses after a refusal.
	emptyStartTimeout = time.Minute
)

// recording connects the member with its record. The loop owns it, but any goroutine may use the Keeper.
type recording struct {
	*record.Keeper
	served   protocol.StoreID // the store whose log the Keeper has judged
	lineage  protocol.Lineage // of that log
	promised protocol.Attempt // by the last blank store
	hasTerm  bool             // the record has an entry that the log has got in this run
	savedAt  time.Time
	consent  *consent
}

func readRecord(cfg *config.Config, logger *slog.Logger) *record.Keeper {
	options := record.Options{File: cfg.RecordFile(), Cluster: cfg.Cluster.Name, Logger: logger}
	options.Store, _ = filepath.Abs(cfg.Store) // it fails only without a working directory
	if cfg.Archive != nil && cfg.Archive.Dir != "" {
		options.Archive, _ = filepath.Abs(cfg.Archive.Dir)
	}
	if files := cfg.Files(); len(files) > 0 {
		options.Configuration = files[0]
	}
	return record.Open(options)
}

// checkRecord warns of a configuration under which the member would not find the data that it has served.
func checkRecord(cfg *config.Config) {
	hasData, _ := wal.Holds(cfg.Store)
	_, err := os.ReadDir(cfg.Store)
	if hasData || errors.Is(err, fs.ErrPermission) {
		return
	}
	if doubt := readRecord(cfg, slog.New(slog.DiscardHandler)).Doubt(); doubt != "" {
		cfg.Warn("store", "the store %s is empty, so this member will wait unless another member or an archive has the data: %s", cfg.Store, doubt)
	}
}

func (n *Node) openRecord() {
	cfg := n.config
	n.record.Keeper = readRecord(cfg, n.logger)
	opened, _ := os.Stat(cfg.Store)
	n.record.consent = &consent{LocalArchive: noArchive{}, record: n.record.Keeper, store: cfg.Store, opened: opened}
}

// followRecord runs on the loop before each status, so that no status shows a log that the record has not judged.
func (n *Node) followRecord() {
	r, identity := &n.record, n.member.Identity()
	isJudged := identity.Store == r.served && identity.Lineage == r.lineage
	switch {
	case identity.Lineage.Blank() && r.consent.isStoreReplaced():
		n.member.Stop(fmt.Errorf("another disk has appeared at %s; start the node again to use it, as the service does by itself", n.config.Store))
	case identity.Lineage.Blank():
		r.promised = n.member.Local().Promise
	case !isJudged && n.member.Serving():
		r.served, r.lineage = identity.Store, identity.Lineage
		r.Serve(n.servedLog())
		r.hasTerm = n.hasAppliedTerm()
		r.saveSoon()
	case isJudged && !r.hasTerm && n.hasAppliedTerm(): // a follower serves before it has caught up
		r.hasTerm = true
		r.Reach(n.member.Machine().Applied())
		r.saveSoon()
	case r.Failure() != nil && time.Since(r.savedAt) > recordRetry:
		r.saveSoon()
	}
}

// hasAppliedTerm reports whether the member has applied an entry of the present term. A copy of the store from before that term lacks it.
func (n *Node) hasAppliedTerm() bool {
	if !n.member.Serving() {
		return false
	}
	raft, _ := n.member.Raft()
	mark, _ := n.member.Store().Mark(n.member.Machine().Applied())
	return mark.Term == raft.Term
}

func (n *Node) servedLog() record.Log {
	store := n.member.Store()
	log := record.Log{Foundings: n.member.Local().Foundings, Applied: n.member.Machine().Applied(),
		Opening: record.Opening{Store: n.member.Identity().Store, Boot: store.Meta().Boot}}
	first := log.Foundings[0]
	log.BeganHere = first.Attempt == n.record.promised || first.Voter.Store == log.Opening.Store
	if raft, _ := n.member.Raft(); raft.Role == replication.Leader {
		log.Inherited = func(index uint64) bool {
			mark, _ := store.Mark(index)
			return index <= store.Last() && mark.Term < raft.Term
		}
	}
	return log
}

// saveSoon writes beside the loop, because the record's disk may be much slower than the store's.
func (r *recording) saveSoon() (saved <-chan error) {
	r.savedAt = time.Now()
	result := make(chan error, 1) // nobody needs to read it, because the log and the status report a failure
	go func() { result <- r.Save() }()
	return result
}

// finishRecord notes how far the member has come. The loop has ended, and the store is still open.
func (n *Node) finishRecord() {
	if n.member.Identity().Lineage == n.record.lineage && !n.record.lineage.Blank() {
		n.record.Reach(n.member.Machine().Applied())
	}
	select {
	case <-n.record.saveSoon():
	case <-time.After(recordTimeout):
	}
}

// consent is the member's own archive, together with the record's objection to an empty founding (rule P13).
type consent struct {
	member.LocalArchive
	record *record.Keeper
	store  string
	opened fs.FileInfo // the store's directory at the start
	last   atomic.Pointer[mesh.Archive]
}

// Describe implements member.LocalArchive.
func (c *consent) Describe() mesh.Archive {
	found := c.LocalArchive.Describe()
	if found.End.Index == 0 {
		found.Doubt = c.doubt(found.Doubt)
	}
	// The archive may have come with the store's disk. The blank store must not act on it, because its path leads to that disk now.
	if last := c.last.Load(); last != nil && c.isStoreReplaced() {
		return *last
	}
	c.last.Store(&found)
	return found
}

func (c *consent) doubt(ofArchive string) string {
	if c.record.AllowsEmpty() {
		return ""
	}
	reason := ofArchive
	if reason == "" {
		reason = c.record.Doubt()
	}
	if reason == "" {
		return ""
	}
	return reason + "; to start without that data, run `holdfast found --empty`"
}

func (c *consent) isStoreReplaced() bool {
	now, err := os.Stat(c.store)
	return err == nil && !os.SameFile(now, c.opened)
}

// noArchive is the archive of a member without archive.dir.
type noArchive struct{}

func (noArchive) Describe() mesh.Archive      { return mesh.Archive{} }
func (noArchive) SetStop(mesh.Position) error { return nil }

func (noArchive) Stager(*wal.Dir) (read func() (*wal.Stage, mesh.ArchiveLog, error), cancel func()) {
	return func() (*wal.Stage, mesh.ArchiveLog, error) { return nil, mesh.ArchiveLog{}, nil }, func() {}
}

// RequestFoundEmpty lets a cluster start empty whose members all have blank stores, and wait for data that may be
// elsewhere. It returns once the node serves. confirm works as for RequestFound.
func RequestFoundEmpty(w io.Writer, monitor string, confirm func(risk string) bool) error {
	return monitorclient.RequestFoundEmpty(w, monitor, confirm)
}

func (o operator) PlanFoundEmpty() (plan string, err error) {
	var view mesh.View
	ended := o.node.call(func() { view = o.node.member.View() })
	for _, m := range view.Members {
		isHere := m.Connected || m.Name == o.node.config.Name
		if isHere && !m.Status.Blank() {
			err = fmt.Errorf("the store of %s has data, so the cluster cannot start empty; see `holdfast status`", m.Name)
		}
	}
	return "The members stop waiting for data that they cannot see. Unless one has an archive, the cluster starts WITHOUT ANY MESSAGES.\n" +
		"No file is deleted, but the old data cannot be merged with the new data later.\n", cmp.Or(ended, err)
}

// FoundEmpty returns once the node serves.
func (o operator) FoundEmpty() error {
	if _, err := o.PlanFoundEmpty(); err != nil {
		return err
	}
	n := o.node
	if err := n.call(n.observer.OrderEmpty); err != nil {
		return err
	}
	isAbsent := func(m nodestatus.MemberStatus) bool { return !m.Connected && m.Name != n.config.Name }
	lacksMember := slices.ContainsFunc(n.board.Status().Members, isAbsent)
	for deadline := time.Now().Add(emptyStartTimeout); ; time.Sleep(orderPause) {
		status := n.board.Status()
		if status.Serving {
			return nil
		}
		if time.Now().After(deadline) || lacksMember {
			return fmt.Errorf("the order holds until the nodes restart, but the cluster has not started yet: %s", status.Waiting)
		}
	}
}
