package recorder

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/internal/host/mounts"
	"holdfast/mesh"
	"holdfast/node/config"
	"holdfast/node/machine"
	"holdfast/node/member"
	"holdfast/node/recovery/backup"
	"holdfast/node/recovery/record"
	"holdfast/protocol"
	"holdfast/replication"
	"holdfast/wal"
)

const (
	// retryPause follows a failed write of the record.
	retryPause = 10 * time.Second
	// How long a start and a stop wait for the record's disk. A disk that hangs must stop neither.
	startTimeout = 10 * time.Second
	stopTimeout  = 3 * time.Second
)

// Recorder keeps the record of one member. The loop owns it, but any goroutine may use Keeper and Next.
type Recorder struct {
	Keeper *record.Keeper
	Next   *NextStart

	consent  *consent
	served   protocol.StoreID // the store whose log the Keeper has judged
	lineage  protocol.Lineage // of that log
	opened   *wal.Store       // the last opening of that store
	promised protocol.Attempt // by the last blank store
	hasTerm  bool             // the record has an entry that the log has got in this run
	savedAt  time.Time

	wasUsed  bool        // this process has seen data
	examined uint64      // the applied index at the last look for data
	isUnused atomic.Bool // the member has served, and has seen no data
}

// Open reads the record. The store's directory must exist, and the member must not run yet.
func Open(cfg *config.Config, peers Peers, logger *slog.Logger) *Recorder {
	r := &Recorder{Keeper: record.Open(optionsOf(cfg, logger))}
	r.Next = &NextStart{config: cfg, keeper: r.Keeper, peers: peers, isUnused: r.isUnused.Load, logger: logger}
	r.Next.logins.Store(new(readLogins(cfg, r.Keeper)))
	r.consent = &consent{LocalArchive: noArchive{}, keeper: r.Keeper, store: cfg.Store, next: r.Next}
	r.consent.noteStore()
	within(startTimeout, r.Keeper.Begin)
	return r
}

// OpenOffline reads the record for a command, from wherever a start would find it.
func OpenOffline(cfg *config.Config) *record.Keeper {
	options := optionsOf(cfg, slog.New(slog.DiscardHandler))
	options.Configuration = "" // only a start converts the marks of 0.7
	return record.Open(options)
}

func optionsOf(cfg *config.Config, logger *slog.Logger) record.Options {
	paths := pathsOf(cfg)
	_, flags := cfg.Origin()
	options := record.Options{File: cfg.RecordFile(), Cluster: cfg.Cluster.Name, Logger: logger,
		Store: paths.Store, Archive: paths.Archive, IsStoreFromFlag: flags.Store != ""}
	dir := filepath.Dir(options.File)
	options.Forgets = mounts.IsInMemory(dir) || (mounts.MayRevert(dir) && !cfg.OverlayLasts)
	withoutKey := *cfg
	withoutKey.RecordDir = ""
	if _, err := os.Stat(withoutKey.RecordFile()); err == nil && withoutKey.RecordFile() != options.File {
		options.Former = withoutKey.RecordFile()
	}
	if files := cfg.Files(); len(files) > 0 {
		options.Configuration = files[0]
	}
	return options
}

func pathsOf(cfg *config.Config) (paths record.Paths) {
	paths.Store, _ = filepath.Abs(cfg.Store) // it fails only without a working directory
	if cfg.Archive != nil && cfg.Archive.Dir != "" {
		paths.Archive, _ = filepath.Abs(cfg.Archive.Dir)
	}
	return paths
}

// within stops waiting after the timeout, and lets the work go on.
func within(timeout time.Duration, work func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		work()
	}()
	select {
	case <-done:
	case <-time.After(timeout):
	}
}

// Follow runs before each status, so that no status shows a log that the record has not judged.
func (r *Recorder) Follow(m *member.Member) {
	identity := m.Identity()
	if !identity.Lineage.Blank() {
		r.Next.hasFailedRestore.Store(false)
	}
	isJudged := identity.Store == r.served && identity.Lineage == r.lineage
	switch {
	case identity.Lineage.Blank() && r.consent.isStoreReplaced():
		m.Stop(fmt.Errorf("another disk has appeared at %s; start the node again to use it, as the service does by itself", r.consent.store))
	case identity.Lineage.Blank():
		r.promised = m.Local().Promise
	case !isJudged && m.Serving():
		r.served, r.lineage, r.opened = identity.Store, identity.Lineage, m.Store()
		r.Keeper.Serve(r.servedLog(m))
		r.hasTerm = hasAppliedTerm(m)
		r.saveSoon()
	case isJudged && m.Serving() && m.Store() != r.opened:
		r.followReopening(m)
	case isJudged && !r.hasTerm && hasAppliedTerm(m): // a follower serves before it has caught up
		r.hasTerm = true
		r.Keeper.Reach(m.Machine().Applied())
		r.saveSoon()
	case r.Keeper.Failure() != nil && time.Since(r.savedAt) > retryPause:
		r.saveSoon()
	}
	if state := m.Machine(); !r.wasUsed && state.Applied() != r.examined {
		r.wasUsed, r.examined = hasData(state), state.Applied()
	}
	r.isUnused.Store(!r.wasUsed && !r.lineage.Blank())
}

// followReopening notices a disk that was mounted over the store. The member has then written its store onto that disk.
func (r *Recorder) followReopening(m *member.Member) {
	const warning = "another disk or directory has appeared at the store's path, and the node has copied its store to %s; " +
		"the files in %s are outdated, so stop the node, and make sure that its next start and boot find the new files"
	r.opened = m.Store()
	if !r.consent.isStoreReplaced() {
		return
	}
	r.consent.noteStore()
	from, to := r.Keeper.Relocate(record.Opening{Store: r.served, Boot: r.opened.Meta().Boot})
	r.hasTerm = false
	r.saveSoon()
	if !from.IsSame(to.Location) {
		r.Next.relocation.Store(fmt.Sprintf(warning, to, from))
	}
}

// hasAppliedTerm reports whether the member has applied an entry of the present term. A copy of the store from before that term lacks it.
func hasAppliedTerm(m *member.Member) bool {
	if !m.Serving() {
		return false
	}
	raft, _ := m.Raft()
	mark, _ := m.Store().Mark(m.Machine().Applied())
	return mark.Term == raft.Term
}

func (r *Recorder) servedLog(m *member.Member) record.Log {
	store := m.Store()
	log := record.Log{Foundings: m.Local().Foundings, Applied: m.Machine().Applied(),
		Opening: record.Opening{Store: m.Identity().Store, Boot: store.Meta().Boot}}
	first := log.Foundings[0]
	log.BeganHere = first.Attempt == r.promised || first.Voter.Store == log.Opening.Store
	if raft, _ := m.Raft(); raft.Role == replication.Leader {
		log.Inherited = func(index uint64) bool {
			mark, _ := store.Mark(index)
			return index <= store.Last() && mark.Term < raft.Term
		}
	}
	return log
}

// hasData reports whether a state has anything that an empty cluster would not get from the members' files. A channel of
// NATS Streaming is a stream that nobody has declared.
func hasData(state *machine.Machine) bool {
	for stream := range state.EachStream() {
		if !stream.ServesMQTT() && !stream.IsNewlyDeclared() {
			return true
		}
		for _, consumer := range stream.Consumers() {
			name := machine.ObjectName{Account: stream.Account().Name(), Stream: stream.Name(), Consumer: consumer.Name()}
			if state.Declared(name) == 0 {
				return true
			}
		}
	}
	return slices.ContainsFunc(state.MQTTRegistries(), (*machine.MQTTRegistry).HasData)
}

// hasUnappliedBatch reports whether the log may have data that the state does not show yet.
func hasUnappliedBatch(m *member.Member) bool {
	first, end := m.Machine().Applied()+1, m.Store().Last()+1
	if first >= end {
		return false
	}
	err := m.Store().EachEntry(first, end, func(entry *protocol.Entry) error {
		if entry.Kind == protocol.KindBatch {
			return errors.New("a batch")
		}
		return nil
	})
	return err != nil
}

// saveSoon writes beside the loop, because the record's disk may be much slower than the store's.
func (r *Recorder) saveSoon() {
	r.savedAt = time.Now()
	go r.save()
}

func (r *Recorder) save() {
	_ = r.Keeper.Save() // the log and the status report a failure
}

// Finish notes how far the member has come. The loop has ended, and the store is still open.
func (r *Recorder) Finish(m *member.Member) {
	lineage := m.Identity().Lineage
	if lineage == r.lineage && !lineage.Blank() {
		r.Keeper.Reach(m.Machine().Applied())
	}
	_, failure := m.Ended()
	hasLostStore := lineage.Blank() && !r.lineage.Blank()
	if failure == nil && !hasLostStore && !r.wasUsed && !hasData(m.Machine()) && !hasUnappliedBatch(m) {
		r.Keeper.NoteUnused()
	}
	within(stopTimeout, r.save)
}

// Abandon is for a start that has failed before the member could run.
func (r *Recorder) Abandon() {
	r.Keeper.NoteUnused()
	within(stopTimeout, r.save)
}

// BackupWitness returns the backup.Snapshot.Lacks for the member's present log. Any goroutine may call that function.
func (r *Recorder) BackupWitness(m *member.Member) func(backup.Header, protocol.Lineage) {
	foundings := slices.Clone(m.Local().Foundings)
	return func(earlier backup.Header, lineage protocol.Lineage) {
		place := "the backup of " + earlier.Time.UTC().Format(time.RFC3339)
		r.Keeper.NoteMissing(mesh.Position{Lineage: lineage, Index: earlier.Index}, place, foundings)
		within(stopTimeout, r.save)
	}
}
