package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cli/internal/site"
)

func TestAFetchNamesEveryFileThatItCannotRebuild(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		w.write("bucket.txt", "keys")
		w.write(site.IdentityFile, "key")
		w.write(site.SSHFile, "")
		w.write(site.KnownHostsFile, knownHostsTitle)
		w.add(site.SharedFile, "[archive]\ncredentials_file = 'bucket.txt'\n")
		w.must(w.deploy(Options{}))
		original, files := w.dir, w.contents()
		w.dir = w.TempDir()
		w.must(w.deploy(Options{Fetch: true, From: "n1.test"}))
		for path := range files {
			name, _ := filepath.Rel(original, path)
			_, missing := os.Stat(filepath.Join(w.dir, name))
			listed := strings.Contains(w.out.String(), "\n  "+name) || strings.Contains(w.out.String(), "\n  "+filepath.Dir(name)+"/ ")
			if missing != nil && !listed {
				t.Errorf("%s is lost, and the output does not say so:\n%s", name, &w.out)
			}
		}
		if !strings.Contains(w.read(".gitignore"), "\n/bucket.txt\n") {
			t.Error("git would take the fetched keys of the bucket")
		}
	})
}

func TestAnOldSecretWithAnUnusualNameIsNotDeployedFromAClone(t *testing.T) {
	securelyDeployed(t, func(w *world) {
		w.write("bucket.txt", "old keys")
		w.add(site.SharedFile, "[archive]\ncredentials_file = 'bucket.txt'\n")
		w.must(w.deploy(Options{}))
		clone := w.copyTo(w.TempDir(), false)
		w.write("bucket.txt", "new keys")
		w.must(w.deploy(Options{}))
		history := w.read(site.HistoryFile)
		w.dir = clone
		w.write(site.HistoryFile, history) // git pull
		w.refused(Options{}, "bucket.txt that this copy of the directory has not seen")
		w.must(w.deploy(Options{Fetch: true}))
		w.expectNothingToDo()
	})
}

func TestAFileBesideTheSitesIsNoSite(t *testing.T) {
	w := &world{T: t, dir: t.TempDir()}
	sites := w.dir
	w.write("common.toml", "[[stream]]\nname = 'READINGS'\n")
	for _, name := range []string{"north", "south"} {
		w.must(os.Rename(w.initialized(), filepath.Join(sites, name)))
		shared := filepath.Join(name, site.SharedFile)
		w.write(shared, "include = ['../common.toml']\n"+w.read(shared))
	}
	paths, _ := filepath.Glob(filepath.Join(sites, "*"))
	if directories, err := openDirectories(paths); err != nil || len(directories) != 2 {
		t.Errorf("got %d directories and %v", len(directories), err)
	}
	if _, err := openDirectories(paths[:1]); err == nil {
		t.Error("the file alone was accepted")
	}
}
