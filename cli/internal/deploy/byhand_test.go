package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
	"holdfast/node/config"
)

// installedByHand runs a test on the running node of install.md. The directory is empty.
func installedByHand(t *testing.T, test func(*world, *model)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(t, []string{"n1"})
		w.dir = t.TempDir()
		m := w.node("n1")
		m.put(plan.ProgramFile, "program")
		m.put(plan.ConfigFile, "nats.include = \"nats.conf\"\n[cluster]\nname = \"edge\"\n")
		m.put(plan.ConfigDirectory+site.NATSFile, "# its users\n")
		m.enabled, m.backup = true, true
		m.restart()
		test(w, m)
	})
}

func TestAMachineThatIsManagedByHandIsNotTakenForAnotherSite(t *testing.T) {
	installedByHand(t, func(w *world, m *model) {
		const advice = "is managed by hand; to take it over with its users, keys and settings, copy its /etc/holdfast"
		m.put(plan.ConfigDirectory+site.KeyFile, "the key of its certificate")
		w.refused(Options{Fetch: true, From: "n1.test"}, advice)

		w.nodes["n2.test"], w.nodes["n3.test"] = &model{world: w, unreachable: true}, &model{world: w, unreachable: true}
		w.dir = w.initialized()
		w.refused(Options{Fetch: true}, advice)
		w.refused(Options{}, advice)
		if strings.Contains(w.out.String(), "has a deployment") {
			t.Errorf("the machine has no deployment, but the output is:\n%s", &w.out)
		}
	})
}

// manualMatch returns the first group of a pattern in a page of docs/operate.
func (w *world) manualMatch(page, pattern string) string {
	w.Helper()
	text, err := os.ReadFile("../../../docs/operate/" + page)
	w.must(err)
	match := regexp.MustCompile(pattern).FindSubmatch(text)
	if match == nil {
		w.Fatalf("%s has nothing like %s", page, pattern)
	}
	return string(match[1])
}

func TestTheManualTakesOverASingleNode(t *testing.T) {
	installedByHand(t, func(w *world, m *model) {
		page := w.manualMatch("deploy.md", `(?s)To take over.*?single\s+node.*?\((by-hand\.md)#grow-one-node-to-three\)`)
		table := w.manualMatch(page, "(?s)## Grow one node to three.*?```toml\n(.*?)```")
		table = regexp.MustCompile(`.*"n[23]".*\n`).ReplaceAllString(table, "")
		table = strings.NewReplacer(`"holdfast"`, `"edge"`, "10.0.0.1", "n1.test").Replace(table) // the model's names
		m.put(plan.ConfigFile, "name = \"n1\"\nnats.include = \"nats.conf\"\n"+table)
		m.put(plan.ConfigDirectory+site.SecretFile, "a secret that is long enough for a cluster")

		for path, found := range m.files {
			if name, isConfig := strings.CutPrefix(path, plan.ConfigDirectory); isConfig {
				w.must(writeFile(filepath.Join(w.dir, "n1", name), found.Content, 0o640))
			}
		}
		_, err := config.Load(filepath.Join(w.dir, "n1", site.ConfigFile), config.Overrides{}) // the model checks nothing
		w.must(err)
		w.must(w.deploy(Options{}))
		w.expectSettled()
	})
}
