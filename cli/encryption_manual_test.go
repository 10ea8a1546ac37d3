package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"holdfast/cli/internal/site"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/tier"
)

func TestTheManualGivesEachMemberOfASiteItsKeys(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tier.Program(t, "openssl")
	s := newSecureSite(t, 3)
	//lint:ignore SA1019 sites have such keys
	recipient := sure(age.GenerateX25519Identity()).Recipient().String()
	blocks := recipes("encryption.md", "sh")
	follow := func(key string) {
		t.Helper()
		i := slices.IndexFunc(blocks, func(block string) bool { return strings.Contains(block, "1i "+key) })
		if i < 0 {
			t.Fatalf("the page has no commands that set %s", key)
		}
		command := exec.Command("sh", "-ec", strings.ReplaceAll(blocks[i], "age1...", recipient))
		command.Dir = s.dir
		out, err := command.CombinedOutput()
		if err != nil {
			t.Fatalf("%s\n%v: %s", blocks[i], err, out)
		}
	}
	follow("store_key_file")
	follow("backup_recipients_file")
	first := contentOf(filepath.Join(s.dir, "n3", "store.secret"))
	follow("previous_store_key_file")

	for member := 1; member <= 3; member++ {
		expect(t, "check -c "+s.config(member), 0, "is valid")
	}
	cfg := sure(config.Peek(s.config(3)))
	equal(t, "the previous key", contentOf(cfg.PreviousStoreKeyFile), first)
	equal(t, "the key is new", contentOf(cfg.StoreKeyFile) != first, true)
	equal(t, "the recipients", contentOf(cfg.BackupRecipientsFile), recipient+"\n")
}

func TestTheManualGivesAnArchiveInS3AKey(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	dir, bin := t.TempDir(), t.TempDir()
	if err := servers.Build(t.Context(), "", filepath.Join(bin, "age-keygen"), "filippo.io/age/cmd/age-keygen"); err != nil {
		t.Fatal(err)
	}
	expect(t, "init --secure --dir "+dir+" n1=10.0.0.1", 0)
	command := exec.Command("sh", "-ec", recipes("archive.md", "sh")[0])
	command.Dir, command.Env = dir, []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
	if out, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	expect(t, "prepare --dir "+dir, 0, "is valid")
	recipient := contentOf(sure(config.Peek(filepath.Join(dir, "n1", site.ConfigFile))).BackupRecipientsFile)
	equal(t, "the key is the recipient's", strings.Contains(contentOf(filepath.Join(dir, "authority", "backup.key")), "public key: "+recipient), true)
}

// The workstation has neither the credential nor the variable that names its directory.
func TestTheWorkstationAcceptsTheManualsKeyInATPM(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	expect(t, "init --secure --dir "+dir+" n1=10.0.0.1", 0)
	shared := filepath.Join(dir, site.SharedFile)
	writeFile(t, shared, recipes("encryption.md", "toml")[0]+contentOf(shared))
	expect(t, "prepare --dir "+dir, 0, "is valid")
}
