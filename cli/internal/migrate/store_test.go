package migrate_test

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/minio/highwayhash"

	"holdfast/cli/internal/migrate/natsstore"
)

func openStore(t *testing.T, path, account string) *natsstore.Store {
	t.Helper()
	store, err := natsstore.Open(t.Context(), path, account)
	check(t, err)
	t.Cleanup(func() { check(t, store.Close()) })
	return store
}

// fingerprint describes all files below a directory.
func fingerprint(t *testing.T, directory string) (files []string) {
	check(t, filepath.WalkDir(directory, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files = append(files, fmt.Sprintf("%s %x", path, sha256.Sum256(must(os.ReadFile(path)))))
		}
		return err
	}))
	return files
}

// writeBackup makes a backup as nats-server did before 2.15: a tar archive of the stream's files.
func writeBackup(t *testing.T, add func(*tar.Writer) error) (directory string) {
	directory = t.TempDir()
	file := must(os.Create(filepath.Join(directory, "stream.tar.s2")))
	packer := s2.NewWriter(file)
	files := tar.NewWriter(packer)
	check(t, errors.Join(add(files), files.Close(), packer.Close(), file.Close()))
	return directory
}

func TestAStoreAndAnOldBackupAreRead(t *testing.T) {
	t.Parallel()
	from := startSource(t, "")
	from.create("S", `"max_bytes":1000000`)
	from.create("sum", `"sources":[{"name":"S"}]`)
	from.consumer("S", "c", `,"ack_wait":100000000,"inactive_threshold":3600000000000`)
	from.publish("S", 300, 0)
	from.awaitMessages("sum", 300)
	check(t, from.js.DeleteMsg("S", 100))
	from.fetch("S", "c", 4, 0, 2)
	contents, sum := from.contents("S"), from.contents("sum")
	from.stop()

	// The store of a cluster's node differs in the number of replicas.
	stream := filepath.Join(from.store, "jetstream", "$G", "streams", "S")
	meta := []byte(strings.Replace(string(must(os.ReadFile(filepath.Join(stream, "meta.inf")))), `"num_replicas":1`, `"num_replicas":3`, 1))
	key := sha256.Sum256([]byte("S"))
	hash := must(highwayhash.New64(key[:]))
	hash.Write(meta)
	check(t, os.WriteFile(filepath.Join(stream, "meta.inf"), meta, 0o600))
	check(t, os.WriteFile(filepath.Join(stream, "meta.sum"), []byte(hex.EncodeToString(hash.Sum(nil))), 0o600))
	before := fingerprint(t, from.store)

	backup := writeBackup(t, func(files *tar.Writer) error { return files.AddFS(os.DirFS(stream)) })
	for _, path := range []string{from.store, backup} {
		to := startTarget(t, 1)
		to.migrate(openStore(t, path, ""), -1)
		to.migrate(openStore(t, path, ""), 0)
		to.expectContents("S", contents)
		config := must(to.js.StreamInfo("S")).Config
		equal(t, "configuration", fmt.Sprint(config.Subjects, config.Replicas, config.MaxBytes), "[S.>] 3 1000000")
		consumer := must(to.js.ConsumerInfo("S", "c"))
		equal(t, "consumer", fmt.Sprint(consumer.Delivered.Stream, consumer.NumAckPending, consumer.Config.InactiveThreshold), "4 2 1h0m0s")
		if path == from.store {
			to.expectContents("sum", sum)
			to.publish("S", 1, 0)
			to.awaitMessages("sum", 301)
		}
	}
	equal(t, "the store's files", fingerprint(t, from.store), before)

	check(t, os.CopyFS(filepath.Join(from.store, "jetstream", "APP", "streams", "S"), os.DirFS(stream)))
	check(t, os.WriteFile(filepath.Join(stream, "meta.sum"), []byte("0"), 0o600))
	to := startTarget(t, 1)
	to.failToMigrate(openStore(t, from.store, "$G"), "S: at the source: the stream's file meta.inf is corrupt")
	escaping := writeBackup(t, func(files *tar.Writer) error { return files.WriteHeader(&tar.Header{Name: "../../escaped"}) })
	for path, want := range map[string]string{from.store: "--from-account", t.TempDir(): "has no streams", escaping: "unexpected entry", filepath.Join(stream, "meta.inf"): "no backup"} {
		if _, err := natsstore.Open(t.Context(), path, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}

func TestOversizedFilesAreRefusedBeforeTheyAreRead(t *testing.T) {
	// The archive ends after the header, so only a refusal of the size gives the expected error.
	announcing := func(name string, size int64) string {
		file := must(os.Create(filepath.Join(t.TempDir(), "stream.tar.s2")))
		packer := s2.NewWriter(file)
		check(t, errors.Join(tar.NewWriter(packer).WriteHeader(&tar.Header{Name: name, Size: size}), packer.Close(), file.Close()))
		return file.Name()
	}
	backups := map[string]string{
		announcing("meta.inf", 1<<30):       `"meta.inf" is larger than 4 MiB`,
		announcing("meta.sum", 4<<20+1):     `"meta.sum" is larger than 4 MiB`,
		announcing("obs/c/meta.inf", 1<<30): `"obs/c/meta.inf" is larger than 4 MiB`,
		announcing("msgs/1.blk", 1<<30):     `"msgs/1.blk" is larger than 128 MiB`,
	}
	store := t.TempDir()
	meta := filepath.Join(store, "$G", "streams", "S", "meta.inf")
	check(t, errors.Join(os.MkdirAll(filepath.Dir(meta), 0o700), os.WriteFile(meta, nil, 0o600), os.Truncate(meta, 4<<20+1)))

	t.Setenv("TMPDIR", t.TempDir())
	for backup, want := range backups {
		if _, err := natsstore.Open(t.Context(), backup, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	equal(t, "files that are left", len(must(os.ReadDir(os.TempDir()))), 0)
	if _, err := openStore(t, store, "").Stream(t.Context(), "S"); err == nil || !strings.Contains(err.Error(), "larger than 4 MiB") {
		t.Errorf("the stream of a store: %v", err)
	}
}
