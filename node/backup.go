package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/node/config"
	"holdfast/node/internal/admin"
	"holdfast/node/internal/backup"
	"holdfast/node/member"
	"holdfast/wal"
)

// Backup asks the node whose monitor is at HOST:PORT for a backup, and writes it to a file. The file
// appears, or replaces an older one, only when it is complete. Progress goes to report. A node with
// an encrypted store refuses; see BackupOptions.
func Backup(ctx context.Context, report io.Writer, monitor, file string) error {
	return BackupOptions{}.Backup(ctx, report, monitor, file)
}

// BackupTo is like Backup for a pipe. After an error, w has a truncated backup, which no restore accepts.
func BackupTo(ctx context.Context, report io.Writer, monitor string, w io.Writer) error {
	return BackupOptions{}.BackupTo(ctx, report, monitor, w)
}

// BackupOptions say whether a backup is encrypted. A node with an encrypted store needs one of them.
type BackupOptions struct {
	// Recipients are public keys of age, and RecipientsFile has more of them. The secret key of any
	// one decrypts the backup.
	Recipients     []string
	RecipientsFile string
	// Plain asks for a backup that is not encrypted, if there is no recipient.
	Plain bool
}

// Backup is the function Backup with these options.
func (o BackupOptions) Backup(ctx context.Context, report io.Writer, monitor, file string) error {
	return backup.WriteFile(file, func(w io.Writer) error { return o.BackupTo(ctx, report, monitor, w) }, report)
}

// BackupTo is the function BackupTo with these options.
func (o BackupOptions) BackupTo(ctx context.Context, report io.Writer, monitor string, w io.Writer) error {
	recipients, err := backup.ParseRecipients(o.Recipients, o.RecipientsFile)
	if err != nil {
		return err
	}
	path := backup.Path
	if o.Plain || len(recipients) > 0 {
		path = backup.PlainPath
	}
	body, err := admin.Download(ctx, monitor, path)
	if err != nil {
		return err
	}
	defer body.Close()
	if len(recipients) > 0 {
		fmt.Fprintf(report, "encrypting the backup; recipients: %d\n", len(recipients))
	}
	return recipients.Encrypt(w, func(w io.Writer) error { return backup.Copy(w, body, report) })
}

// checkBackupRecipients finds a file of recipients with which the nightly backup would fail.
func checkBackupRecipients(cfg *config.Config) {
	if _, err := backup.ParseRecipients(nil, cfg.BackupRecipientsFile); err != nil {
		cfg.Complain("backup_recipients_file", "backup_recipients_file: %v", err)
	}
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
