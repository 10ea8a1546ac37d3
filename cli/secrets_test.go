package cli

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/cli/internal/site"
)

const bucketKeys = "aws_access_key_id = SECRET\naws_secret_access_key = SECRET\n"

func git(t *testing.T, dir, line string) string {
	return string(sure(exec.Command("git", append([]string{"-C", dir}, strings.Fields(line)...)...).Output()))
}

// withAllCommands returns a directory in which every command has written its files. It is both a site and a hub.
func withAllCommands(t *testing.T) string {
	hub, dir := newHub(t, 1), t.TempDir()
	invitation := writeFile(t, filepath.Join(dir, "north.toml"), contentOf(hub.invitation("north")))
	keys := writeFile(t, filepath.Join(dir, "keys.txt"), bucketKeys)
	for _, line := range []string{
		"init --secure --hub " + invitation + " --archive s3://backups/north --s3-keys " + keys + " n1=10.0.0.1",
		"user add billing --read READINGS", "user password billing", "authority add", "prepare",
		"invite east --nats-server hub.example.com:7422", "invite west --nats-server hub.example.com:7422 --output " + filepath.Join(dir, "west.toml"),
	} {
		expect(t, line+" --dir "+dir, 0)
	}
	return dir
}

func TestGitTakesNoSecretThatACommandOrTheManualNames(t *testing.T) {
	t.Parallel()
	dir := withAllCommands(t)
	for _, name := range []string{"s3.credentials", "app.creds", "n1/store.secret", "backup.key"} {
		writeFile(t, filepath.Join(dir, name), bucketKeys)
	}
	git(t, dir, "init")
	git(t, dir, "add -A")
	equal(t, "the files in git", strings.Join(strings.Fields(git(t, dir, "ls-files")), " "),
		".gitignore backup.recipients ca.pem n1/holdfast.toml n1/nats.pem nats.conf site.toml")
}

func TestEveryFileOfACommandIsOnAMachineOrNamedAsLost(t *testing.T) {
	t.Parallel()
	dir := withAllCommands(t)
	s, kept := sure(site.Open(dir)), map[string]bool{}
	for _, source := range sure(s.Files(s.Members[0])) {
		kept[source.Path] = true
	}
	for _, name := range []string{"north.toml", "keys.txt", "west.toml", ".gitignore"} { // the operator's choices, and what a fetch writes
		kept[filepath.Join(dir, name)] = true
	}
	lost := (&site.Site{Dir: t.TempDir(), Secure: true}).DescribeLost()
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, _ error) error {
		named := strings.Contains(lost, "  "+name+" ") || strings.Contains(lost, "  "+filepath.Dir(name)+"/ ")
		if !entry.IsDir() && named == kept[filepath.Join(dir, name)] {
			t.Errorf("%s must be either on a machine or in this list:\n%s", name, lost)
		}
		return nil
	})
}

func TestCheckWarnsOfEachSecretThatGitWouldTake(t *testing.T) {
	hub := newHub(t, 1)
	for _, inRepository := range []bool{false, true} {
		dir := t.TempDir()
		t.Chdir(dir)
		expect(t, "init --secure --cluster north n1=10.0.0.1", 0)
		if inRepository {
			git(t, dir, "init")
		}
		awaitText(t, outputOf("check"), "is valid", "!git")
		writeFile(t, filepath.Join(dir, "north.toml"), contentOf(hub.invitation("north")))
		writeFile(t, filepath.Join(dir, "my keys"), bucketKeys)
		writeFile(t, filepath.Join(dir, "n1", "client.pem"), contentOf("n1/nats.key"))
		writeFile(t, filepath.Join(dir, "site.toml"), "include = ['north.toml']\n"+contentOf("site.toml")+
			"[[stream]]\nname = 'READINGS'\n[archive]\nurl = 's3://backups/north'\ncredentials_file = 'my keys'\n")
		writeFile(t, filepath.Join(dir, "nats.conf"), contentOf("nats.conf")+
			"websocket { port: 8080, tls { cert_file: /etc/holdfast/nats.pem, key_file: /etc/holdfast/client.pem } }\n")
		for _, line := range []string{"check", "check -c n1/holdfast.toml", "prepare"} {
			expect(t, line, 0, "git does not ignore the secrets in 'my keys', north.toml;", "the secrets in n1/client.pem;")
		}
		for _, remedy := range regexp.MustCompile("`(printf.*?)`").FindAllStringSubmatch(outputOf("check")(), -1) {
			sure(exec.Command("sh", "-c", remedy[1]).Output())
		}
		awaitText(t, outputOf("check"), "is valid", "!git")
		if inRepository {
			git(t, dir, "add --force authority")
			expect(t, "check", 0, "the secrets in authority/ca.key;", "git rm --cached")
		}
	}
}
