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

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/site"
)

func secureSite(t *testing.T, members string) *world {
	w := &world{T: t, dir: t.TempDir()}
	layout, err := site.NewLayout("edge", true, false, []string{members})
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

func TestAMachineGetsTheFilesThatItsConfigurationNames(t *testing.T) {
	w := secureSite(t, "n1=a.test")
	outside := "../" + filepath.Base(t.TempDir()) // beside the site's directory
	w.must(os.Mkdir(filepath.Join(w.dir, "conf"), 0o700))
	for name, content := range map[string]string{
		outside + "/common.toml": `include = ["more.toml"]`,
		outside + "/more.toml":   "store_limit_mb = 777",
		"conf/a.toml":            `backup_recipients_file = "../backup.recipients"`,
		"backup.recipients":      "age1",
		"backup.key":             "stays here",
		"nats.conf":              "include users.conf\n# /etc/holdfast/backup.key\n",
		"users.conf":             `leafnodes { tls { ca_file: "/etc/holdfast/leaf.pem" } }`,
		"leaf.pem":               "a certificate",
	} {
		w.write(name, content)
	}
	shared := strings.Replace(w.read(site.SharedFile), `"a.test" },`, `"a.test" }, { name = "n2", host = "b.test" },`, 1)
	w.write(site.SharedFile, `include = ["`+outside+`/common.toml", "conf/a.toml"]`+"\n"+shared)
	d, err := openDirectory(w.dir)
	w.must(err)
	for _, member := range d.members { // n2 is only rehearsed
		machine := t.TempDir()
		var names []string
		for _, path := range slices.Sorted(maps.Keys(member.Files)) {
			name := strings.TrimPrefix(path, plan.ConfigDirectory)
			names = append(names, filepath.Base(name))
			w.must(os.MkdirAll(filepath.Dir(filepath.Join(machine, name)), 0o700))
			w.must(os.WriteFile(filepath.Join(machine, name), member.Files[path].Content, 0o600))
		}
		const want = "common.toml more.toml backup.recipients ca.pem cluster.secret a.toml holdfast.toml leaf.pem nats.conf nats.key nats.pem site.toml users.conf"
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s gets %s, want %s", member.Name, got, want)
		}
		cfg, err := peekConfig(machine)
		w.must(err)
		if cfg.StoreLimitMB != 777 || cfg.BackupRecipientsFile != filepath.Join(machine, "backup.recipients") {
			t.Errorf("on its machine, %s has the limit %d and the recipients %s", member.Name, cfg.StoreLimitMB, cfg.BackupRecipientsFile)
		}
	}
}
