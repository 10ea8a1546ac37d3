package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"holdfast/internal/host"
	"holdfast/internal/host/mounts"
	"holdfast/node/recovery/backup"
	"holdfast/node/status/monitorclient"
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
	// AcceptWiped makes BackupToDir start a new chain if the cluster began anew with empty stores.
	AcceptWiped bool
	// KeepChains makes Backup rename the previous file in the same directory, if the cluster was restored or has lost data since.
	KeepChains bool
}

// Backup is the function Backup with these options.
func (o BackupOptions) Backup(ctx context.Context, report io.Writer, monitor, file string) error {
	return withOutcome(report, monitor, func(id string) error {
		if !o.KeepChains {
			return backup.WriteFile(file, func(w io.Writer) error {
				_, err := o.download(ctx, report, monitor, id, w, nil)
				return err
			}, report)
		}
		rotation := backup.OpenRotation(filepath.Dir(file), report)
		return rotation.Write(filepath.Base(file), func(w io.Writer) (backup.Header, error) {
			return o.download(ctx, report, monitor, id, w, rotation)
		})
	})
}

// BackupTo is the function BackupTo with these options.
func (o BackupOptions) BackupTo(ctx context.Context, report io.Writer, monitor string, w io.Writer) error {
	return withOutcome(report, monitor, func(id string) error {
		_, err := o.download(ctx, report, monitor, id, w, nil)
		return err
	})
}

// withOutcome tells the node whether write has succeeded, so that its status counts only a backup that exists.
func withOutcome(report io.Writer, monitor string, write func(id string) error) error {
	id := rand.Text()
	err := write(id)
	if unheard := monitorclient.PostOutcome(monitor, backup.OutcomePath, id, err == nil); unheard != nil && err == nil {
		fmt.Fprintf(report, "the backup is complete, but the status does not count it: %v\n", unheard)
	}
	return err
}

// download writes a whole backup to w. rotation may be nil.
func (o BackupOptions) download(ctx context.Context, report io.Writer, monitor, id string, w io.Writer,
	rotation *backup.Rotation) (header backup.Header, err error) {
	recipients, err := backup.ParseRecipients(o.Recipients, o.RecipientsFile)
	if err != nil {
		return header, err
	}
	route := o.route(recipients, id)
	if rotation != nil {
		route = rotation.Route(route)
	}
	body, err := monitorclient.Download(ctx, monitor, route)
	if err != nil {
		return header, err
	}
	defer body.Close()
	if len(recipients) > 0 {
		fmt.Fprintf(report, "encrypting the backup; recipients: %d\n", len(recipients))
	}
	err = recipients.Encrypt(w, func(w io.Writer) (err error) {
		header, err = backup.Copy(w, body, report)
		return err
	})
	return header, err
}

// BackupToDir adds a backup to a directory, and fetches only what the directory lacks. If keep is positive, it then
// removes all backups but the newest keep, and the last one of each earlier chain. It then also deletes old backups
// early if the new one or the node's store needs their space. The backups that remain after an error are whole.
func (o BackupOptions) BackupToDir(ctx context.Context, report io.Writer, monitor, path string, keep int) error {
	var dir *backup.Dir
	var retention backup.Retention
	err := withOutcome(report, monitor, func(id string) error {
		recipients, err := backup.ParseRecipients(o.Recipients, o.RecipientsFile)
		if err != nil {
			return err
		}
		if dir, err = backup.CreateDir(ctx, path, report); err != nil {
			return err
		}
		dir.AcceptWiped = o.AcceptWiped
		if len(recipients) > 0 {
			fmt.Fprintf(report, "encrypting the backup; recipients: %d\n", len(recipients))
		}
		request := func(body []byte) (io.ReadCloser, error) {
			return monitorclient.Post(ctx, monitor, o.route(recipients, id), body)
		}
		if keep <= 0 {
			return dir.Add(recipients, request)
		}
		retention = retentionOf(ctx, report, monitor, path)
		return dir.AddWithin(retention, recipients, request)
	})
	if dir == nil {
		return err
	}
	defer dir.Close()
	isFull := errors.Is(err, backup.ErrNoSpace) || backup.IsDiskFull(err)
	switch {
	case isFull && keep > 0:
		err = fmt.Errorf("%w; free up space or use a larger disk, and run the command again", err)
		err = errors.Join(err, dir.SpareStore(retention))
	case isFull:
		err = fmt.Errorf("%w; free up space, or add --keep to let the command delete old backups", err)
	}
	if err != nil {
		return fmt.Errorf("no backup was added to %s: %w", path, err)
	}
	if keep <= 0 {
		return nil
	}
	if err = dir.Prune(keep); err == nil {
		err = dir.SpareStore(retention)
	}
	if err != nil {
		return fmt.Errorf("the backup is complete, but older files remain in %s: %w", path, err)
	}
	return nil
}

// retentionOf connects a directory of backups with its disk, and with the events of the node.
func retentionOf(ctx context.Context, report io.Writer, monitor, path string) backup.Retention {
	var storeDevice []byte
	// A node of release 1.1 does not say. Any other failure ends the backup too.
	if response, err := monitorclient.Download(ctx, monitor, backup.DevicePath); err == nil {
		storeDevice, _ = io.ReadAll(response)
		response.Close()
	}
	return backup.Retention{
		Disk:        func() (size, free int64) { return host.DiskBytes(path) },
		SharesStore: len(storeDevice) > 0 && string(storeDevice) == mounts.DeviceOf(path),
		Deleted: func(d backup.Deletion) {
			response, err := monitorclient.Post(ctx, monitor, d.Route(), nil)
			if err != nil {
				fmt.Fprintf(report, "warning: no event records that deletion: %v\n", err)
				return
			}
			response.Close()
		},
	}
}

func (o BackupOptions) route(recipients backup.Recipients, id string) string {
	if o.Plain || len(recipients) > 0 {
		return backup.WithID(backup.PlainPath, id)
	}
	return backup.WithID(backup.Path, id)
}
