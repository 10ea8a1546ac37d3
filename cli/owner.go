package cli

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"syscall"

	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
)

// serviceAccount is the account of systemd/holdfast.service.
const serviceAccount = unit.Account

// giveToService gives the service's store to the service's account, if root has written it into a
// directory of its own. In any other directory, new files already belong to the directory's owner.
func giveToService(report io.Writer, store, configuration string) error {
	if os.Geteuid() != 0 || !sitepath.IsWithin(store, unit.StateDirectory) && !sitepath.IsWithin(configuration, unit.ConfigDirectory()) {
		return nil
	}
	account, err := user.Lookup(serviceAccount)
	if err != nil {
		return nil // the service is not installed
	}
	uid, _ := strconv.Atoi(account.Uid) // numbers on every Unix
	gid, _ := strconv.Atoi(account.Gid)
	changed, err := chownFromRoot(store, uid, gid)
	if changed && err == nil {
		fmt.Fprintf(report, "the store belongs to the account %s\n", serviceAccount)
	}
	return err
}

// chownFromRoot changes the owner of a directory of root, and of everything in it. The directory
// comes last, so the new owner cannot replace a name during the walk.
func chownFromRoot(dir string, uid, gid int) (changed bool, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return false, err
	}
	defer root.Close()
	info, err := root.Stat(".")
	if err != nil || info.Sys().(*syscall.Stat_t).Uid != 0 {
		return false, err
	}
	err = fs.WalkDir(root.FS(), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		return root.Lchown(name, uid, gid)
	})
	if err != nil {
		return false, err
	}
	return true, root.Lchown(".", uid, gid)
}
