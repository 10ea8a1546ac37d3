package container

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"holdfast/internal/host/mounts"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
)

// storeName is the store's directory below Mosquitto's. The member's record lies beside it, so the two outlast the same containers.
const storeName = "holdfast"

// ChooseStore returns the store of a container whose configuration names none. location is the directory of Mosquitto's database,
// or "" for the usual one. The warning may be "". ChooseStore writes nothing, and a node that starts there confirms the choice:
//
//   - An existing store wins, also if it is not writable. Two stores are an error.
//   - A new store goes to the location if that is a writable mount, and otherwise to unit.StateDirectory.
//   - A mount that the node cannot enter may hide a store. That is an error, unless there is a store elsewhere.
func ChooseStore(location string) (store, warning string, err error) {
	return chooseStore(location, mountAt)
}

// mount says whether a directory outlasts its container, and whether the node can use it.
type mount uint8

const (
	notMounted mount = iota
	closed           // the node cannot look inside
	unwritable
	writable
)

func chooseStore(location string, mountAt func(dir string) mount) (store, warning string, err error) {
	usual := filepath.Join(Root, "mosquitto/data")
	location, _ = filepath.Abs(cmp.Or(location, usual)) // it fails only without a working directory
	mounted := filepath.Join(location, storeName)
	var stores []string
	// The usual location counts too, so that neither an edit of the file nor a command without it overlooks the data.
	for _, dir := range []string{unit.StateDirectory, mounted, filepath.Join(usual, storeName)} {
		if hasStore(dir) && !slices.ContainsFunc(stores, func(found string) bool { return sitepath.Same(found, dir) || found == dir }) {
			stores = append(stores, dir)
		}
	}
	switch {
	case len(stores) > 1:
		return "", "", fmt.Errorf("both %s and %s have a store; move the one that you do not need out of its volume, together with the directory %s beside it",
			stores[0], stores[1], storeName+unit.RecordSuffix)
	case len(stores) == 1 && stores[0] != unit.StateDirectory:
		return stores[0], "", nil
	}
	unused := fmt.Sprintf("the data is in %s, and not in %s, so each new container needs the same volume at %s",
		unit.StateDirectory, location, filepath.Dir(unit.StateDirectory))
	switch state := mountAt(location); {
	case state == closed && len(stores) == 0:
		return "", "", fmt.Errorf("uid %d cannot enter %s, which may have the store; run `chown -R %[1]d DIRECTORY` on the host, or do not mount it",
			os.Geteuid(), location)
	case state == closed || state == unwritable:
		warning = fmt.Sprintf("%s; to make %s writable, mount it without :ro, and run `chown -R %d DIRECTORY` on the host; only a new store goes there",
			unused, location, os.Geteuid())
	case state == writable && len(stores) == 0:
		return mounted, "", nil
	case state == writable:
		warning = unused
	}
	return unit.StateDirectory, warning, nil
}

// hasStore also counts a record. That shows a store which this user cannot read, and one that is lost, for which the node must wait.
func hasStore(dir string) bool {
	return sitepath.Exists(filepath.Join(dir, "current")) || sitepath.Exists(dir+unit.RecordSuffix)
}

// mountAt counts neither a RAM disk nor the volume of unit.StateDirectory, because a store would gain nothing there.
func mountAt(dir string) mount {
	point, existing := mounts.PointOf(dir)
	own, _ := mounts.PointOf(unit.StateDirectory)
	switch {
	case point == "/" || point == own || mounts.IsInMemory(dir):
		return notMounted
	case unix.Access(existing, unix.X_OK) != nil:
		return closed
	case unix.Access(existing, unix.W_OK) != nil:
		return unwritable
	}
	return writable
}
