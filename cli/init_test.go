package cli

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/sitepath"
	"holdfast/node/config"
)

func TestInitWritesEachMembersFiles(t *testing.T) {
	dir := t.TempDir()
	expect(t, "init --open --cluster edge --avoid-leading c --dir "+dir+" a=10.0.0.1,b=10.0.0.1 c=fd00::3 d=d.example.org:7500", 0, "root@[fd00::3]:/etc/holdfast/",
		"d: clients 0.0.0.0:4300, mesh d.example.org:7500")
	expect(t, fmt.Sprintf("init --dir %[1]s/more --secret %[1]s/a/%s e=10.0.0.5", dir, site.SecretFile), 0)
	expect(t, "init --open --dir "+dir+" f=10.0.0.6:6222", 0, "warning: member f: 6222 is a usual port for routes")
	var first []byte
	for name, want := range map[string]string{
		"a":      "edge 4 0.0.0.0:4222 10.0.0.1:6222 10.0.0.1:7422 127.0.0.1:8222",
		"b":      "edge 4 0.0.0.0:4223 10.0.0.1:6223 10.0.0.1:7423 127.0.0.1:8223",
		"c":      "edge 4 0.0.0.0:4222 [fd00::3]:6222 [fd00::3]:7422 127.0.0.1:8222",
		"d":      "edge 4 0.0.0.0:4300 0.0.0.0:6300 0.0.0.0:7500 127.0.0.1:8300",
		"more/e": "holdfast 1 0.0.0.0:4222 10.0.0.5:6222 10.0.0.5:7422 127.0.0.1:8222",
	} {
		c, err := config.Load(filepath.Join(dir, name, site.ConfigFile), config.Overrides{})
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintln(c.Cluster.Name, len(c.Cluster.Members), c.NATS.Listen, c.NATS.Routes, c.Cluster.Listen, c.Monitor.Listen)
		if got != want+"\n" || c.Name != filepath.Base(name) || c.Store != "/var/lib/holdfast" {
			t.Errorf("%s with store %s: %s, want %s", c.Name, c.Store, got, want)
		}
		if c.Cluster.AvoidLeading != (name == "c") {
			t.Errorf("%s has avoid_leading = %v", name, c.Cluster.AvoidLeading)
		}
		secret, _ := c.Secret()
		if first == nil {
			first = secret
		}
		if len(secret) < 32 || !bytes.Equal(secret, first) {
			t.Errorf("%s has another secret, or a short one", name)
		}
	}
}

func TestInitIsSecureBeyondLoopback(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, sure(filepath.Abs("secret")), strings.Repeat("random", 8))
	for operands, isSecure := range map[string]bool{
		"a=10.0.0.1": true, "a=a.example.org": true, "--mqtt --rsa a=10.0.0.1": true, "--secure a=127.0.0.1": true, "--secure --secret secret a=10.0.0.1": true,
		"a=127.0.0.1": false, "--open a=10.0.0.1": false, "--secret secret a=10.0.0.1": false,
	} {
		dir := t.TempDir()
		expect(t, "init --dir "+dir+" "+operands, 0)
		c := sure(config.Load(filepath.Join(dir, "a", site.ConfigFile), config.Overrides{}))
		if (len(c.Users) > 0) != isSecure || (c.NATS.TLS.Cert != "") != isSecure {
			t.Errorf("%s: %d users, and the certificate %q", operands, len(c.Users), c.NATS.TLS.Cert)
		}
	}
}

func TestInitWritesTheArchiveAndKeepsItsKeyOffTheMachines(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("keys", []byte("aws_access_key_id = a\naws_secret_access_key = b\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	const flags = " --ram-disk 1GB --archive s3://backups/edge --s3-keys keys --s3-endpoint https://127.0.0.1:9000 --s3-path-style a=10.0.0.1"
	for dir, kind := range map[string]string{"plain": " --open", "secure": ""} {
		expect(t, "init --dir "+dir+kind+flags, 0, site.IdentityFile+": the only key", "holdfast deploy --dir "+dir)
		s, err := site.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		c, err := config.Load(s.Members[0].ConfigFile(), config.Overrides{})
		if err != nil || c.RAMDiskMB != 1024 || c.Archive.Dir != site.DefaultArchiveDir || c.Archive.URL != "s3://backups/edge" || !c.Archive.PathStyle {
			t.Fatalf("%s: got %+v, %v", dir, c, err)
		}
		files, err := s.Files(s.Members[0])
		names := strings.Join(slices.Sorted(maps.Keys(files)), " ")
		if err != nil || !strings.HasPrefix(names, site.RecipientsFile) || !strings.Contains(names, "s3.secret") || strings.Contains(names, "backup.key") {
			t.Errorf("%s: the machine gets %s (%v)", dir, names, err)
		}
		recipient, _ := os.ReadFile(c.BackupRecipientsFile)
		identity, _ := os.ReadFile(filepath.Join(dir, site.IdentityFile))
		if !bytes.HasPrefix(recipient, []byte("age1")) || !bytes.Contains(identity, recipient) {
			t.Errorf("%s: the recipient %q is not that of the site's key", dir, recipient)
		}
		expect(t, "init --dir other-"+dir+kind+flags+" --recipient "+strings.TrimSpace(string(recipient)), 0)
		if sitepath.IsFile(filepath.Join("other-"+dir, site.IdentityFile)) {
			t.Errorf("%s: init has made a key despite --recipient", dir)
		}
	}
	expect(t, "init --dir trial --secure --archive archives a=127.0.0.1 b=127.0.0.1", 0)
	c, err := config.Load("trial/b/holdfast.toml", config.Overrides{})
	if err != nil || !strings.HasSuffix(c.Archive.Dir, "/archives/b") {
		t.Errorf("the members of a trial need archives of their own: %v", err)
	}
}

func TestInitLeavesNothingAfterAnError(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "taken"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		operands string
		code     int
		text     string
	}{
		{"", exitUsage, "name the members"},
		{"--open --secure a=10.0.0.1", exitUsage, "exclude each other"},
		{"10.0.0.1", exitUsage, "NAME=ADDRESS"},
		{"../a=10.0.0.1", exitUsage, "letters"},
		{"--cluster a/b a=10.0.0.1", exitUsage, "--cluster"},
		{"a=10.0.0.1 A=10.0.0.2", exitUsage, "another member has that name"},
		{"--avoid-leading b a=10.0.0.1", exitUsage, "no member has that name"},
		{"a=localhost b=10.0.0.2", exitUsage, "cannot reach the loopback address"},
		{"a=0.0.0.0", exitUsage, "give the machine's IP address or host name, or use --open"},
		{"a=[::]:7500", exitUsage, "give the machine's IP address or host name, or use --open"},
		{"a=10.0.0.1:4222", exitUsage, "4222 is a usual port for clients"},
		{"a=10.0.0.1:4000", exitUsage, "mesh port from 4224"},
		{"a=10.0.0.1:80", exitUsage, "mesh port"},
		{"--open a=10.0.0.1 b=10.0.0.256", exitFailed, "not an IP address"},
		{"a=10.0.0.1 b=10.0.0.256", exitFailed, "must be the machine's IP address"},
		{"a=10.0.0.1 b=10.0.0.1:7422", exitFailed, "is already the mesh address"},
		{"--ram-disk 1GB a=127.0.0.1", exitUsage, "needs `holdfast deploy`"},
		{"--ram-disk much a=10.0.0.1", exitFailed, `ram_disk_mb = "much"`},
		{"--secure --ram-disk 8MB a=10.0.0.1", exitFailed, "at least 32"},
		{"--archive archive a=10.0.0.1", exitUsage, "begin with a slash"},
		{"--archive /a --archive /b a=10.0.0.1", exitUsage, "one of each"},
		{"--archive s3://backups a=10.0.0.1", exitUsage, "needs --s3-keys"},
		{"--s3-path-style a=10.0.0.1", exitUsage, "need --archive s3://"},
		{"--archive s3://backups --s3-keys init.go --recipient x a=10.0.0.1", exitUsage, "public key of age-keygen"},
		{"--archive ftp://backups --s3-keys init.go a=10.0.0.1", exitFailed, "archive.url must be"},
		{"a=10.0.0.1 taken=10.0.0.2", exitFailed, "exists already"},
	} {
		expect(t, "init --dir "+dir+" "+c.operands, c.code, c.text)
		if left, _ := os.ReadDir(dir); len(left) != 1 {
			t.Fatalf("%s: the directory has %v", c.operands, left)
		}
	}
}

func TestSuggestedCommandsQuotePaths(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.WriteFile("my secret", []byte("a secret that everybody may read"), 0o600), os.Chmod("my secret", 0o644)); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		"holdfast run -c 'my site/a/holdfast.toml'": {"init", "--dir", "my site", "a=127.0.0.1"},
		"scp './site: 2/a'/* 'root@[fd00::3]:":      {"init", "--open", "--dir", "site: 2", "a=fd00::3"},
		"&& chmod 640 'my secret' for":              {"init", "--secret", "my secret", "a=127.0.0.1"},
		"write --config 'my file.toml'":             {"check", "my file.toml"},
	} {
		if _, out := holdfast(args...); !strings.Contains(out, want) {
			t.Errorf("%q: the output lacks %s:\n%s", args, want, out)
		}
	}
}
