package natsstore

import (
	"archive/tar"
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/archive"
)

// backupFiles are the names that the nats command gives to a backup's data.
var backupFiles = []string{"stream.tar.s2", "stream.arc.s2"}

// The files of a stream are read whole, so their sizes are limited.
const (
	maxMetaBytes = 4 << 20 // a configuration or its checksum
	// maxBackupFileBytes is for the other files of a backup, which compression can make very small.
	// A block of messages has at most 64 MiB.
	maxBackupFileBytes = 128 << 20
)

// readMeta reads a configuration or its checksum.
func readMeta(directory, name string) ([]byte, error) {
	path := filepath.Join(directory, name)
	if info, err := os.Stat(path); err == nil && info.Size() > maxMetaBytes {
		return nil, metaTooLarge(name)
	}
	return os.ReadFile(path)
}

func metaTooLarge(name string) error {
	return fmt.Errorf("the file %q is larger than %d MiB, so it is corrupt; use another store or backup", name, maxMetaBytes>>20)
}

// find returns the backup files at a path, or else the directories of one account's streams.
func find(path, account string) (backups, streams []string, err error) {
	if info, err := os.Stat(path); err != nil {
		return nil, nil, err
	} else if !info.IsDir() {
		return []string{path}, nil, nil
	}
	if jetstream := filepath.Join(path, server.JetStreamStoreDir); exists(jetstream) {
		path = jetstream
	}
	children, err := directories(path)
	if err != nil {
		return nil, nil, err
	}
	accounts := make(map[string][]string)
	for _, directory := range append(children, path) {
		for _, name := range backupFiles {
			if exists(filepath.Join(directory, name)) {
				backups = append(backups, filepath.Join(directory, name))
			}
		}
		if inside := filepath.Join(directory, "streams"); exists(inside) {
			found, err := directories(inside)
			if err != nil {
				return nil, nil, err
			}
			if len(found) > 0 {
				accounts[filepath.Base(directory)] = found
			}
		}
	}
	names := slices.Sorted(maps.Keys(accounts))
	switch {
	case len(backups) > 0:
		return backups, nil, nil
	case len(names) == 0:
		return nil, nil, fmt.Errorf("%s has no streams; name the store_dir of a nats-server, or the directory of a backup", path)
	case account == "" && len(names) == 1:
		return nil, accounts[names[0]], nil
	case accounts[account] == nil:
		return nil, nil, fmt.Errorf("%s has the streams of the accounts %q; choose one with --from-account", path, names)
	}
	return nil, accounts[account], nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR)
}

// directories returns the directories in a directory. It follows symbolic links. It leaves out names
// that begin with a dot, which the server gives to a stream that it is deleting.
func directories(path string) (found []string, err error) {
	entries, err := os.ReadDir(path)
	for _, entry := range entries {
		child := filepath.Join(path, entry.Name())
		if info, err := os.Stat(child); err == nil && info.IsDir() && !strings.HasPrefix(entry.Name(), ".") {
			found = append(found, child)
		}
	}
	return found, err
}

// copyTree copies a directory. It copies the target of a symbolic link, because the server would
// write through the link.
func copyTree(ctx context.Context, to, from string) error {
	info, err := os.Stat(from)
	switch {
	case err != nil || ctx.Err() != nil:
		return errors.Join(err, ctx.Err())
	case info.Mode().IsRegular():
		file, err := os.Open(from)
		if err != nil {
			return err
		}
		defer file.Close()
		return writeFile(to, file)
	case !info.IsDir():
		return nil
	}
	entries, err := os.ReadDir(from)
	if err == nil {
		err = os.MkdirAll(to, 0o700)
	}
	for i := 0; i < len(entries) && err == nil; i++ {
		err = copyTree(ctx, filepath.Join(to, entries[i].Name()), filepath.Join(from, entries[i].Name()))
	}
	return err
}

func writeFile(path string, content io.Reader) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Close())
}

// unpack extracts a backup, which is a compressed tar archive of a stream's directory.
func unpack(ctx context.Context, to, backup string) error {
	file, err := os.Open(backup)
	if err != nil {
		return err
	}
	defer file.Close()
	content := bufio.NewReader(s2.NewReader(file))
	if magic, _ := content.Peek(len(archive.MagicBytes)); string(magic) == archive.MagicBytes {
		return errors.New("the backup has the format of nats-server 2.15; load it with `nats backup restore stream DIR`")
	}
	for files := tar.NewReader(content); ctx.Err() == nil; {
		header, err := files.Next()
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return fmt.Errorf("this is no backup of a stream, or it is corrupt: %w", err)
		case header.Typeflag == tar.TypeDir:
			continue
		case header.Typeflag != tar.TypeReg || !filepath.IsLocal(header.Name):
			return fmt.Errorf("the backup has the unexpected entry %q", header.Name)
		case header.Name == "errors.txt":
			reason, _ := io.ReadAll(io.LimitReader(files, 1000))
			return fmt.Errorf("the server could not finish this backup: %q", reason)
		case header.Size > maxMetaBytes && strings.HasPrefix(filepath.Base(header.Name), "meta."):
			return metaTooLarge(header.Name)
		case header.Size > maxBackupFileBytes:
			return fmt.Errorf("the file %q is larger than %d MiB; restore the backup into a nats-server, and migrate from there", header.Name, maxBackupFileBytes>>20)
		}
		if err := writeFile(filepath.Join(to, header.Name), files); err != nil {
			return err
		}
	}
	return ctx.Err()
}
