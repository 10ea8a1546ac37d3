package cli

import (
	"os"
	"strings"
	"testing"

	"holdfast/test/servers/inprocess"
)

func TestTheCheckOfAnEmptyStoreNeedsTheKeyOfItsArchive(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	for _, name := range []string{"right", "wrong"} {
		e.write(name, strings.Repeat(name, 8))
	}
	const archive, right, wrong = "archive.dir = 'archive'\n", "store_key_file = 'right'\n", "store_key_file = 'wrong'\n"
	e.configure(archive + right)
	e.start()
	e.fill(0)
	awaitText(t, outputOf("status -c "+e.file), "archive (dir): up to ")
	e.node.Shutdown()
	equal(t, "the wipe", os.RemoveAll(e.path("data")), nil)
	for _, keys := range []string{"", wrong} {
		e.configure(archive + keys)
		expect(t, "check -c "+e.file, exitFailed, "its archive is encrypted with another key")
	}
	inprocess.StartFile(t, e.file).Shutdown() // it leaves a blank store with the wrong key
	for _, keys := range []string{right, wrong + "previous_" + right} {
		e.configure(archive + keys)
		expect(t, "check -c "+e.file, 0)
	}
	e.configure(archive + right)
	e.start()
	e.accepts()
}
