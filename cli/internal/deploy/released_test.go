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
	"holdfast/internal/host/sitepath"
)

// deployedByRelease returns a site that a release wrote and deployed, with its machines as that deployment left them.
func deployedByRelease(t *testing.T, release string) *world {
	w, unpacked := newWorld(t), t.TempDir()
	w.must(exec.Command("tar", "-xzf", "../site/testdata/release-"+release+".tar.gz", "-C", unpacked).Run())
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
		for path := range m.record.Files {
			name, isConfiguration := strings.CutPrefix(path, plan.ConfigDirectory)
			if !isConfiguration {
				continue
			}
			m.put(path, string(w.fileOf(m, name)))
		}
		m.enabled, m.backup = true, true
		m.atStart, m.loaded = maps.Clone(m.files), maps.Clone(m.files)
	}
	return w
}

// fileOf returns the content of a member's own file, or else that of the shared one.
func (w *world) fileOf(m *model, name string) []byte {
	source := filepath.Join(w.dir, m.name, name)
	if !sitepath.Exists(source) {
		source = filepath.Join(w.dir, name)
	}
	content, err := os.ReadFile(source)
	w.must(err)
	return content
}

// eachDeployedSite runs a test on the site of each release. The clock of synctest keeps the certificates from growing old.
func eachDeployedSite(t *testing.T, test func(t *testing.T, w *world)) {
	for _, release := range []string{"0.5", "0.6", "0.7", "0.8", "0.9", "1.0", "1.1", "2.0"} {
		t.Run(release, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, deployedByRelease(t, release)) })
		})
	}
}

func TestASiteThatAnEarlierReleaseDeployedIsUpgradedAndChanged(t *testing.T) {
	eachDeployedSite(t, func(t *testing.T, w *world) {
		w.write("nats.conf", w.contents()[filepath.Join(w.dir, "nats.conf")]+"max_payload: 2MB\n")
		w.must(w.deploy(Options{}))
		if got := w.did(remote.Restart); !slices.Equal(got, []string{"n2", "n3", "n1"}) {
			t.Errorf("restarted %v, want all members:\n%s", got, &w.out)
		}
		w.expectSettled()
	})
}

func TestARecordOfAnEarlierReleaseShowsOnlyTheEditedFile(t *testing.T) {
	eachDeployedSite(t, func(t *testing.T, w *world) {
		w.write("nats.conf", w.contents()[filepath.Join(w.dir, "nats.conf")]+"max_payload: 2MB\n")
		w.nodes["n2.test"].put(plan.ConfigDirectory+"nats.conf", "# edited\n")
		w.refused(Options{}, "--fetch")
		shown := w.out.String()
		if strings.Count(shown, "was edited") != 1 || !strings.Contains(shown, "n2 (n2.test): /etc/holdfast/nats.conf was edited") {
			t.Errorf("the edits:\n%s", shown)
		}
	})
}
