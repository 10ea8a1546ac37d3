package cli

import (
	"os"
	"path/filepath"
	"testing"

	"holdfast/test/servers/inprocess"
)

func TestTheCheckFailsIfANodeNeedsACorruptArchive(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.configure("archive.dir = 'archive'\n")
	e.start()
	e.fill(0)
	awaitText(t, outputOf("status -c "+e.file), "archive (dir): up to ")
	e.node.Shutdown()
	if err := os.RemoveAll(e.path("data")); err != nil {
		t.Fatal(err)
	}
	expect(t, "check -c "+e.file, 0)
	intact := map[string]string{}
	for _, object := range sure(filepath.Glob(e.path("archive/*/data/*"))) {
		intact[object] = contentOf(object)
		writeFile(t, object, intact[object][:len(intact[object])/2])
	}
	expect(t, "check -c "+e.file, exitFailed, "no state can be restored from its archive")
	e.node = inprocess.StartFile(t, e.file)
	const fault = "could not restore its archive"
	awaitText(t, outputOf("check -c "+e.file), fault)
	expect(t, "check -c "+e.file, exitFailed, fault)
	expect(t, "check --allow-loss -c "+e.file, 0, fault) // as the unit does before a reload
	expect(t, "reload -c "+e.file, 0, fault)

	e.node.Shutdown()
	for object, content := range intact {
		writeFile(t, object, content)
	}
	e.start()
	e.accepts()
}
