package node

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"holdfast/internal/buffers"
	"holdfast/internal/host"
	"holdfast/node/config"
	"holdfast/node/process/reload"
	"holdfast/node/recovery/archive"
	"holdfast/node/recovery/archive/objects"
	"holdfast/node/recovery/backup"
	"holdfast/protocol"
	"holdfast/replication"
	"holdfast/wal"
)

// How long a stop waits for the archives. Only the member's own one may hold the only copy of the data.
const (
	archiveBaseTimeout   = 15 * time.Second
	archiveStallTimeout  = 5 * time.Second // for the next object of that base
	ownArchiveTimeout    = 15 * time.Second
	sharedArchiveTimeout = 3 * time.Second
)

// archives are the writers of the table [archive].
type archives struct {
	own, shared *archive.Writer // of dir and url; each may be nil
	all         []*archive.Writer
	local       *archive.Local // of dir; may be nil
	secret      string         // archive.Position.Secret; the loop owns it
	orderly     bool           // the node is stopping in order; the loop owns it
}

// refusePlainUpload keeps the data of an encrypted store from leaving the site in plain text.
func refusePlainUpload(cfg *config.Config, keys wal.Keys) error {
	if cfg.Archive != nil && cfg.Archive.URL != "" && keys.Current != nil && cfg.BackupRecipientsFile == "" {
		return errors.New("the store is encrypted, and archive.url would get it in plain text; set backup_recipients_file")
	}
	return nil
}

// checkBucket only warns of the files for archive.url, because a node must start without them.
func checkBucket(cfg *config.Config) {
	if cfg.Archive == nil || !strings.HasPrefix(cfg.Archive.URL, "s3://") {
		return // config.Load reports other URLs
	}
	url, access := cfg.Archive.URL, archive.AccessOf(cfg.Archive)
	if err := objects.CheckURL(url, access); err != nil {
		cfg.Complain("archive.url", "%v", err)
		return
	}
	_, err := objects.Open(url, access)
	isElsewhere := cfg.ForOtherMachine() && errors.As(err, new(*fs.PathError))
	if err != nil && !isElsewhere {
		cfg.Warn("archive.url", "archive.url cannot be written: %v", err)
	}
}

// openArchives starts the writers. An archive that cannot be written stops nothing, and shows in the status.
func (n *Node) openArchives() {
	cfg := n.config.Archive
	if cfg == nil {
		return
	}
	common := archive.Options{Cluster: n.config.Cluster.Name, Interval: cfg.Interval, Keep: cfg.Keep, Source: n.beginBase}
	common.RecentBytes = buffers.ArchiveTail.Of(host.UsableMemory())
	if cfg.Dir != "" {
		opt := common
		path, _ := filepath.Abs(cfg.Dir) // it fails only without a working directory
		local := archive.NewLocal(n.config, path, n.record.Keeper, n.logger.With("archive", cfg.Dir))
		local.Keys = n.keys
		dir := objects.Dir{Path: cfg.Dir, Reserve: objects.ReserveFor(cfg.Dir, n.config.Store), Mounted: local.Mounted}
		opt.Store, opt.Free, opt.Written, opt.TakeFault = dir, dir.Free, local.NotePlace, local.TakeFault
		opt.Recipients, opt.Logger = archive.StoreRecipients(n.keys.Current), local.Logger
		n.archives.local, n.archives.secret = local, local.Secrets[0]
		if cfg.URL == "" {
			opt.BytesPerSecond = cfg.MaxBytesPerSecond
		}
		n.archives.own = archive.NewWriter(opt)
		n.archives.all = append(n.archives.all, n.archives.own)
	}
	if cfg.URL != "" {
		opt := common
		opt.Store = &objects.Lazy{Open: func() (objects.Store, error) { return objects.Open(cfg.URL, archive.AccessOf(cfg)) }}
		opt.Shared, opt.BytesPerSecond, opt.Logger = true, cfg.MaxBytesPerSecond, n.logger.With("archive", cfg.URL)
		recipientsFile, refusal := n.config.BackupRecipientsFile, refusePlainUpload(n.config, n.keys)
		opt.Recipients = func() (backup.Recipients, error) {
			recipients, err := backup.ParseRecipients(nil, recipientsFile)
			return recipients, errors.Join(err, refusal)
		}
		n.archives.shared = archive.NewWriter(opt)
		n.archives.all = append(n.archives.all, n.archives.shared)
	}
	n.observer.WatchArchives(n.archives.own, n.archives.shared)
}

// prepareArchives lets the member's own archive record a new secret.
func (n *Node) prepareArchives(next *config.Config) (reload.Change, error) {
	secret, _ := next.Secret() // preparePeers has read it
	return reload.Change{Apply: func() error { return n.call(func() { n.archives.secret = archive.Fingerprint(secret) }) }}, nil
}

// holds implements member.Options.Archives.
func (a *archives) holds() (indexes []uint64) {
	for _, w := range a.all {
		indexes = append(indexes, w.Holds()...)
	}
	return indexes
}

// offer implements member.Options.Applied.
func (a *archives) offer(entry *protocol.Entry) {
	for _, w := range a.all {
		w.Offer(entry)
	}
}

func (n *Node) dateOffset() int64 {
	_, offset := n.member.Machine().DateCorrection()
	return offset
}

// followArchives tells the writers how far the member has come. It runs on the loop.
func (n *Node) followArchives() {
	if len(n.archives.all) == 0 {
		return
	}
	raft, _ := n.member.Raft()
	state, offset := n.member.Machine(), n.dateOffset()
	p := archive.Position{
		Store: n.member.Store(), Applied: state.Applied(), LiveBytes: state.LiveBytes(),
		Open: raft.Open && raft.Leader.Name != "", Leads: raft.Role == replication.Leader,
		Date: n.member.LogTime() + offset, DateOffset: offset, Present: n.member.PresentDate(offset), Secret: n.archives.secret,
	}
	p.AppliedBytes, p.SpareBytes, p.Short = n.member.LogGrowth()
	for _, w := range n.archives.all {
		w.Follow(p)
	}
}

// prepareStop checks the member's own archive, and lets a base that it lacks be completed while the cluster still serves.
func (a *archives) prepareStop(ctx context.Context) {
	if a.own == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, archiveBaseTimeout)
	defer cancel()
	a.own.Verify()
	objects, progressed := a.own.Status().Objects, time.Now()
	for a.own.LacksBase() && time.Since(progressed) < archiveStallTimeout && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
		if written := a.own.Status().Objects; written != objects {
			objects, progressed = written, time.Now()
		}
	}
}

// finishArchives writes the last entries after an orderly stop. The loop has ended, and the store is still open.
func (n *Node) finishArchives() {
	if !n.archives.orderly {
		n.archives.abandon()
		return
	}
	n.followArchives()
	var closing sync.WaitGroup
	for _, w := range n.archives.all {
		timeout, place := ownArchiveTimeout, n.config.Archive.Dir
		if w == n.archives.shared {
			timeout, place = sharedArchiveTimeout, n.config.Archive.URL
		}
		closing.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			if err := w.Close(ctx); err != nil {
				n.logger.Warn("the archive lacks the newest entries", "archive", place, "error", err)
			}
		})
	}
	closing.Wait()
}

func (a *archives) abandon() {
	for _, w := range a.all {
		w.Abandon()
	}
}
