package cli

import (
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/command/site"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
)

func TestStatusInASitesDirectoryAsksTheFirstMemberThatResponds(t *testing.T) {
	s := newSecureSite(t, 2)
	t.Chdir(s.dir)
	expect(t, "status", exitFailed, "n1 (", "n2 (", "no member of the site has responded")
	inprocess.StartFile(t, s.config(2))
	awaitText(t, outputOf("status --json"), "n1 (", `"name": "n2"`)
	expect(t, "status -c "+s.config(1), exitFailed, "contact the node")
	expect(t, "status --dir "+t.TempDir(), exitFailed, "not the directory of a site")

	s.append(s.shared(), "[[")
	expect(t, "status", exitFailed, "site.toml:")
}

func TestFleetInAHubsDirectoryNeedsNoFlags(t *testing.T) {
	tier.Long(t)
	hub := newHub(t, 1)
	hub.start("HOLDFAST_FLEET")
	t.Chdir(hub.dir)
	t.Setenv("NATS_URL", "")
	expect(t, "fleet", 0, "invited, but has never reported")

	if err := os.Remove(filepath.Join(site.ClientsDir, "admin.json")); err != nil {
		t.Fatal(err)
	}
	expect(t, "fleet", exitFailed, "no context of a [[user]] with admin", "--server")
}
