package wal

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRestoreNamesTheSpaceThatItLacks(t *testing.T) {
	for _, c := range []struct {
		limit, bytes int64
		want         string
	}{
		{bytes: 1 << 50, want: "needs about 1207959572 MiB, and "},
		{limit: 32 << 20, bytes: 64 << 20, want: "needs about 92 MiB, and store_limit_mb allows 32"},
	} {
		parent := t.TempDir()
		err := Restore(filepath.Join(parent, "new", "store"), Owner{Cluster: "c", Member: "m"}, Options{MaxBytes: c.limit}, c.bytes, func() ([]byte, error) {
			return nil, errors.New("the snapshot was read")
		})
		if !errors.Is(err, ErrDiskFull) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%d bytes with a limit of %d: %v", c.bytes, c.limit, err)
		}
		if names, _ := os.ReadDir(parent); len(names) > 0 {
			t.Errorf("left behind: %v", names)
		}
	}
}
