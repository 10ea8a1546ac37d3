package cli

import (
	"errors"
	"fmt"
	"os"
	"testing"
)

// A link stands for a mount point.
func TestTheRecordFollowsAStoreWhoseDirectoryIsReplaced(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	mount := func(disk string) {
		err := errors.Join(os.MkdirAll(e.path(disk), 0o700), os.Symlink(disk, e.path("link")), os.Rename(e.path("link"), e.path("data")))
		equal(t, "the mount", err, nil)
	}
	warnings := func() string { return fmt.Sprint(e.node.Status().Warnings) }
	record := func() string { return contentOf(e.file + ".record") }
	mount("lower-disk")
	e.start()
	e.fill(0)
	mount("upper-disk")
	awaitText(t, warnings, "the node has copied its store")
	awaitText(t, record, "upper-disk")
	e.accepts()
	beforeStop := record()
	e.node.Kill()
	writeFile(t, e.file+".record", beforeStop) // as after a power failure

	expect(t, "found --older --yes -c "+e.file, 0, "accepts the older store") // needed unless the test runs in RAM
	e.configure("store = 'lower-disk'\n")
	expect(t, "check -c "+e.file, 0, "it has last served from "+e.path("data"))
	e.configure("")
	mount("lower-disk")
	e.start()
	awaitText(t, warnings, "has come back with an older state")
}
