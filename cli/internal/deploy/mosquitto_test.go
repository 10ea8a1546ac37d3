package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
)

func withEmptyIncludeDirectory(t *testing.T, test func(*world)) {
	securelyDeployed(t, func(w *world) {
		w.must(os.Mkdir(filepath.Join(w.dir, "conf.d"), 0o700))
		w.write("mosquitto.conf", "listener 1883\npassword_file passwd\ninclude_dir conf.d\n")
		w.write("passwd", "# nobody\n")
		w.add(site.SharedFile, "[mqtt]\ninclude = 'mosquitto.conf'\n")
		w.must(w.deploy(Options{}))
		test(w)
	})
}

func TestAnEmptyIncludeDirectoryGetsToTheMachinesAndBack(t *testing.T) {
	withEmptyIncludeDirectory(t, func(w *world) {
		w.must(w.deploy(Options{Fetch: true}))
		w.expectNothingToDo()
		w.dir = w.TempDir()
		w.must(w.deploy(Options{Fetch: true, From: "n1.test"}))
		_, err := os.Stat(filepath.Join(w.dir, "conf.d"))
		w.must(err)
		w.expectNothingToDo()
	})
}

func TestGitIgnoresMosquittosPasswordsAfterADeployment(t *testing.T) {
	withEmptyIncludeDirectory(t, func(w *world) {
		w.expectNothingToDo()
		if ignored := w.read(".gitignore"); strings.Count(ignored, "\n/passwd\n") != 1 {
			w.Errorf("the .gitignore is:\n%s", ignored)
		}
	})
}

func TestNoNodeGoesOnUsingADeletedFileOfAnIncludeDirectory(t *testing.T) {
	const name, path = "conf.d/open.conf", plan.ConfigDirectory + "conf.d/open.conf"
	for _, isEdited := range []bool{false, true} {
		withEmptyIncludeDirectory(t, func(w *world) {
			w.write("conf.d/other.conf", "listener 1885\n")
			w.write(name, "listener 1884\n")
			w.must(w.deploy(Options{}))
			w.must(os.Remove(filepath.Join(w.dir, name)))
			if isEdited {
				w.nodes["n1.test"].files[path] = plan.Found{Hash: "edited"}
				w.refused(Options{}, "--overwrite")
			}
			w.must(w.deploy(Options{Overwrite: isEdited}))
			for host, node := range w.nodes {
				if _, isUsed := node.loaded[path]; isUsed {
					w.Errorf("%s still uses the file:\n%s", host, &w.out)
				}
			}
		})
	}
}
