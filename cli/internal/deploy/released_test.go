package deploy

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/remote"
)

// deployedByRelease05 returns a site that release 0.5 wrote and deployed, with its machines as that deployment left them.
func deployedByRelease05(t *testing.T) *world {
	w, unpacked := newWorld(t), t.TempDir()
	w.must(exec.Command("tar", "-xzf", "../site/testdata/release-0.5.tar.gz", "-C", unpacked).Run())
	w.dir = filepath.Join(unpacked, "edge")
	w.units = plan.Files{plan.ServiceFile: plan.NewFile([]byte("a later unit"), 0o644)}
	for _, m := range w.nodes {
		// The member's directory has a copy of the machine's record.
		copied := filepath.Join(w.dir, m.name, plan.RecordName)
		record, err := os.ReadFile(copied)
		w.must(err)
		decoder := json.NewDecoder(bytes.NewReader(record))
		decoder.DisallowUnknownFields()
		w.must(decoder.Decode(&m.record))

		m.files[plan.ProgramFile] = plan.Found{Hash: m.record.Program}
		m.files[plan.ServiceFile] = plan.Found{Hash: m.record.Files[plan.ServiceFile][0]}
		entries, err := os.ReadDir(filepath.Dir(copied))
		w.must(err)
		for _, entry := range entries {
			if entry.Name() == plan.RecordName {
				continue
			}
			content, err := os.ReadFile(filepath.Join(w.dir, m.name, entry.Name()))
			w.must(err)
			m.put(plan.ConfigDirectory+entry.Name(), string(content))
		}
		m.enabled, m.backup = true, true
		m.atStart, m.loaded = maps.Clone(m.files), maps.Clone(m.files)
	}
	return w
}

// The clock of synctest keeps the certificates from growing old.
func TestASiteThatRelease05DeployedIsUpgradedAndChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := deployedByRelease05(t)
		w.write("nats.conf", w.contents()[filepath.Join(w.dir, "nats.conf")]+"max_payload: 2MB\n")
		w.must(w.deploy(Options{}))
		if got := w.did(remote.Restart); !slices.Equal(got, []string{"n2", "n3", "n1"}) {
			t.Errorf("restarted %v, want all members:\n%s", got, &w.out)
		}
		w.expectSettled()
	})
}

func TestARecordOfRelease05ShowsOnlyTheEditedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := deployedByRelease05(t)
		w.write("nats.conf", w.contents()[filepath.Join(w.dir, "nats.conf")]+"max_payload: 2MB\n")
		w.nodes["n2.test"].put(plan.ConfigDirectory+"nats.conf", "# edited\n")
		w.refused(Options{}, "--fetch")
		shown := w.out.String()
		if strings.Count(shown, "was edited") != 1 || !strings.Contains(shown, "n2 (n2.test): /etc/holdfast/nats.conf was edited") {
			t.Errorf("the edits:\n%s", shown)
		}
	})
}
