package offline

import (
	"context"
	"errors"
	"fmt"
	"io"

	"holdfast/node/recovery/backup"
	"holdfast/wal"
)

// BackupDir chooses a backup in a directory of `holdfast backup --dir`. Its methods wait for a backup
// that is being written, and write their progress to report.
type BackupDir struct {
	Path         string
	Backup       string // its name; "": the newest
	IdentityFile string // of age-keygen, for an encrypted backup
}

// List writes a table of all backups to w.
func (b BackupDir) List(ctx context.Context, report, w io.Writer) error {
	dir, err := backup.OpenDir(ctx, b.Path, report)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.List(w)
}

// Check reads every byte of the backup. Without an identity, it verifies only the checksums of encrypted
// files. If no backup is named, it also reads the older backups, and warns of their faults.
func (b BackupDir) Check(ctx context.Context, report io.Writer) error {
	return b.open(ctx, report, func(dir *backup.Dir, s *backup.Stored, ids backup.Identities) error {
		fmt.Fprintf(report, "checking %s\n", s)
		if b.Backup == "" {
			if err := dir.VerifyOthers(ctx, s); err != nil {
				return err
			}
		}
		if err := s.Verify(ctx); err != nil {
			return err
		}
		if s.Encrypted() && len(ids) == 0 {
			fmt.Fprintln(report, "the encrypted files have the right checksums; add --identity to check that your key decrypts them")
			return nil
		}
		return s.Read(ctx, ids, backup.NewProgress(report, "checked", s.Header().Bytes), wal.CheckSnapshot)
	})
}

// Restore is the function Restore for this backup. It verifies the checksums of all files before it writes.
// It needs the name of the backup if the directory has several chains.
func (b BackupDir) Restore(ctx context.Context, report io.Writer, to Destination) error {
	return b.open(ctx, report, func(dir *backup.Dir, _ *backup.Stored, ids backup.Identities) error {
		s, err := dir.Choose(b.Backup, preferenceOf(to.Config))
		if err != nil {
			return err
		}
		owner, options := to.store()
		bytes := s.Header().Bytes
		if err := wal.CheckRestore(to.Directory, owner, options, bytes); err != nil {
			return err
		}
		fmt.Fprintf(report, "restoring %s\n", s)
		if err := s.Verify(ctx); err != nil {
			return err
		}
		isTight := errors.Is(wal.CheckRestore(to.Directory, owner, options, s.PlainBytes()), wal.ErrDiskFull)
		return s.Read(ctx, ids, backup.NewProgress(report, "restored", bytes), func(next wal.Chunks) error {
			return wal.Continuation{Compress: isTight}.Restore(to.Directory, owner, options, bytes, next)
		})
	})
}

func (b BackupDir) open(ctx context.Context, report io.Writer, use func(*backup.Dir, *backup.Stored, backup.Identities) error) error {
	identities, err := backup.ReadIdentities(b.IdentityFile)
	if err != nil {
		return err
	}
	dir, err := backup.OpenDir(ctx, b.Path, report)
	if err != nil {
		return err
	}
	defer dir.Close()
	stored, err := dir.Find(b.Backup)
	if err != nil {
		return err
	}
	return use(dir, stored, identities)
}
