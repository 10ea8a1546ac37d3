package deploy

import (
	"bytes"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/command/deploy/plan"
	"holdfast/internal/command/site"
)

func secureSite(t *testing.T, members string) *world {
	w := &world{T: t, dir: t.TempDir()}
	layout, err := site.NewLayout("edge", true, []string{members})
	w.must(err)
	w.must(site.Create(w.dir, layout, []byte("a secret that is long enough"), time.Now()))
	return w
}

// contents returns every file of the site.
func (w *world) contents() map[string]string {
	files := map[string]string{}
	w.must(filepath.WalkDir(w.dir, func(path string, _ fs.DirEntry, err error) error {
		content, _ := os.ReadFile(path)
		files[path] = string(content)
		return err
	}))
	return files
}

func TestThePlanKnowsTheFilesThatTheDirectoryWillGet(t *testing.T) {
	w := secureSite(t, "n1=a.test n2=b.test")
	shared := w.contents()[filepath.Join(w.dir, site.SharedFile)]
	w.write(site.SharedFile, strings.Replace(shared, `"b.test" },`, `"new.test" }, { name = "n3", host = "c.test" },`, 1))
	before := w.contents()
	d, err := openDirectory(w.dir)
	w.must(err)
	if !maps.Equal(before, w.contents()) {
		t.Error("the directory has changed before the plan was confirmed")
	}
	rehearsed := slices.Clone(d.members)
	w.must(d.prepare())
	for i, member := range d.members {
		if got, want := slices.Sorted(maps.Keys(rehearsed[i].Files)), slices.Sorted(maps.Keys(member.Files)); !slices.Equal(got, want) {
			t.Errorf("%s: the plan has %v, and the directory %v", member.Name, got, want)
		}
		key := filepath.Join(w.dir, member.Name, site.KeyFile)
		deployed := member.Files[plan.ConfigDirectory+site.KeyFile].Content
		if !bytes.Equal(deployed, []byte(w.contents()[key])) {
			t.Errorf("%s would get another key than its directory has", member.Name)
		}
		if renewed := string(rehearsed[i].Files[plan.ConfigDirectory+site.KeyFile].Content) != before[key]; renewed != (i > 0) {
			t.Errorf("%s: the plan has a new key: %v", member.Name, renewed)
		}
	}
}

func TestDirectoriesThatCannotBeDeployed(t *testing.T) {
	for _, c := range []struct{ members, link, want string }{
		{"n1=127.0.0.1", "", "holdfast run"},
		{"n1=a.test n2=a.test", "", "n1 and n2 are both on a.test"},
		{"n1=a.test", "../authority/ca.key", "no machine may get"},
		{"n1=a.test", "../clients", "no machine may get"},
		{"n1=a.test", "..", "no machine may get"},
		{"n1=a.test", "absent", "n1/link"},
	} {
		w := secureSite(t, c.members)
		if c.link != "" {
			w.must(os.Symlink(c.link, filepath.Join(w.dir, "n1", "link")))
		}
		if _, err := openDirectory(w.dir); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
