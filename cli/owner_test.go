package cli

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOnlyADirectoryOfRootIsGivenAway(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can change an owner")
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "store")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	const first, second = 65534, 65533
	for _, uid := range []int{first, second} {
		if changed, err := chownFromRoot(dir, uid, uid); err != nil || changed != (uid == first) {
			t.Fatalf("to %d: changed %t, %v", uid, changed, err)
		}
		for _, path := range []string{dir, file} {
			if info, err := os.Stat(path); err != nil || info.Sys().(*syscall.Stat_t).Uid != first {
				t.Errorf("%s does not belong to %d: %v", path, first, err)
			}
		}
	}
}
