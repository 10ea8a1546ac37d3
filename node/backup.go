package node

import (
	"context"
	"errors"
	"io"
	"time"

	"holdfast/node/internal/admin"
	"holdfast/node/internal/backup"
	"holdfast/node/member"
	"holdfast/wal"
)

// Backup asks the node whose monitor is at HOST:PORT for a backup, and writes it to a file. The file
// appears, or replaces an older one, only when it is complete. Progress goes to report.
func Backup(ctx context.Context, report io.Writer, monitor, file string) error {
	return backup.WriteFile(file, func(w io.Writer) error { return BackupTo(ctx, report, monitor, w) }, report)
}

// BackupTo is like Backup for a pipe. After an error, w has a truncated backup, which no restore accepts.
func BackupTo(ctx context.Context, report io.Writer, monitor string, w io.Writer) error {
	body, err := admin.Download(ctx, monitor, backup.Path)
	if err != nil {
		return err
	}
	defer body.Close()
	return backup.Copy(w, body, report)
}

// beginBackup implements backup.Source on the loop.
func (n *Node) beginBackup(ctx context.Context, abort func(cause error)) (*backup.Snapshot, error) {
	if n.board.Status() == nil { // the store is still being opened, and no event loop runs
		return nil, errors.New(n.board.StartState())
	}
	ready := make(chan *backup.Snapshot, 1)
	request := &member.Backup{Failed: abort}
	end := func() { n.mail.call(func() { n.member.EndBackup(request) }) }
	request.Ready = func(export *wal.Export, index uint64) {
		_, bytes := export.Progress()
		began := time.Now().UTC()
		ready <- &backup.Snapshot{
			Header: backup.Header{Cluster: n.config.Cluster.Name, Member: n.config.Name, Release: Version, Time: began, Index: index, Bytes: bytes, Level: export.Level()},
			Next:   export.Next, LastIndex: n.member.Store().Last, Release: end,
			Sent: func() { n.upkeep.backups.Note(began, time.Now()); n.upkeep.backups.Save() },
		}
	}
	n.mail.call(func() { n.member.BeginBackup(request) })
	select {
	case snapshot := <-ready:
		return snapshot, nil
	case <-n.done:
		return nil, errEnded
	case <-ctx.Done():
		end()
		return nil, context.Cause(ctx)
	}
}
