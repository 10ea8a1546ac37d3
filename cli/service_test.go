package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/host/unit"
	"holdfast/node/config"
	"holdfast/test/servers/inprocess"
)

// installService moves the paths of the unit to a temporary directory, writes the service's file, and enters an
// empty directory, as an operator's shell is.
func installService(t *testing.T, text string) {
	file, state := unit.ConfigFile, unit.StateDirectory
	t.Cleanup(func() { unit.ConfigFile, unit.StateDirectory = file, state })
	unit.ConfigFile, unit.StateDirectory = writeFile(t, "holdfast.toml", text), filepath.Join(t.TempDir(), "state")
	t.Setenv("STATE_DIRECTORY", "")
	t.Chdir(t.TempDir())
}

func TestCommandsFindTheStoreOfTheService(t *testing.T) {
	origin := startStation(t, "", "").connect()
	origin.create(jetstream.StreamConfig{Name: "S"})
	stored := origin.publish("S", "m", 3)
	backup := origin.backUp()

	for _, store := range []string{"", "store = '$STATE_DIRECTORY/data'"} {
		text, _ := singleNode(t)
		installService(t, strings.Replace(text, "store = 'data'", store, 1))
		expect(t, "restore --file "+backup+" -c "+unit.ConfigFile, 0, unit.StateDirectory)
		expect(t, "restore --file "+backup, exitFailed, unit.StateDirectory)
		expect(t, "check", 0, unit.ConfigFile+" is valid")
		for _, command := range []string{"verify", "inspect", "compact"} {
			expect(t, command, 0, "using the configuration")
			expect(t, command+" -c "+unit.ConfigFile, 0)
		}
		if entries, _ := os.ReadDir("."); len(entries) > 0 {
			t.Errorf("the commands have created %s in the working directory", entries[0].Name())
		}

		t.Setenv("STATE_DIRECTORY", unit.StateDirectory) // as systemd does
		service := &station{t: t, file: unit.ConfigFile}
		service.start()
		service.connect().awaitMessages("S", stored)
	}
}

func TestABackupUsesTheRecipientsOfTheService(t *testing.T) {
	//lint:ignore SA1019 sites have such keys
	recipients := writeFile(t, "backup.recipients", sure(age.GenerateX25519Identity()).Recipient().String())
	text, _ := singleNode(t)
	installService(t, fmt.Sprintf("backup_recipients_file = %q\n", recipients)+text)
	service := &station{t: t, file: unit.ConfigFile}
	service.start()
	service.connect().create(jetstream.StreamConfig{Name: "S"})

	monitor := "--monitor=" + sure(config.Peek(unit.ConfigFile)).Monitor.Listen
	for flag, isEncrypted := range map[string]bool{"--config=" + unit.ConfigFile: true, "--plain=false": true, "--plain": false} {
		code, _ := holdfast("backup", "--file", "backup", monitor, flag)
		equal(t, "the exit code with "+flag, code, 0)
		equal(t, "encrypted with "+flag, strings.HasPrefix(contentOf("backup"), "age-encryption.org/"), isEncrypted)
	}

	unit.ConfigFile = writeFile(t, "broken.toml", "backup_recipients_file = ")
	expect(t, "backup --file other "+monitor, exitFailed, "--plain")
	expect(t, "backup --file other --plain "+monitor, 0)

	unit.ConfigFile = "absent.toml" // as for a node whose file lies elsewhere
	expect(t, "backup --file leak "+monitor, exitFailed, "it was started with backup_recipients_file", "--config")
}

// A node that was started by hand with the service's file may have its store in the working directory.
func TestAStoreInTheWorkingDirectoryIsNotLostFromSight(t *testing.T) {
	text, _ := singleNode(t)
	installService(t, strings.Replace(text, "store = 'data'", "", 1))
	if err := os.Mkdir(config.DefaultStore, 0o700); err != nil {
		t.Fatal(err)
	}
	inprocess.StartFile(t, unit.ConfigFile).Kill()
	if _, err := os.Stat(unit.StateDirectory); err == nil {
		t.Error("the node has begun a new store")
	}
	expect(t, "check", 0, "warning:", "the service uses "+unit.StateDirectory)
	expect(t, "inspect -c "+unit.ConfigFile, 0)

	if err := os.Mkdir(unit.StateDirectory, 0o700); err != nil {
		t.Fatal(err)
	}
	expect(t, "inspect -c "+unit.ConfigFile, exitFailed, "set store to the one that you mean")
	expect(t, "restore --file "+os.DevNull, exitFailed, "set store to the one that you mean")
	expect(t, "inspect", 0)
}

func TestARestoreWithoutAStoreInAnotherFileWarns(t *testing.T) {
	backup := startStation(t, "", "").backUp()
	installService(t, "")
	expect(t, "restore --file "+backup+" -c "+writeFile(t, "copy.toml", ""), 0, "does not set store", "the service uses "+unit.StateDirectory)
}

func TestCheckWithoutAnyFileNamesBoth(t *testing.T) {
	installService(t, "")
	unit.ConfigFile += ".absent"
	expect(t, "check", exitFailed, "--config FILE is missing", unit.ConfigFile)
}

func TestARestoreIntoAStoreWithTheDefaultNameDoesNotWarn(t *testing.T) {
	backup := startStation(t, "", "").backUp()
	installService(t, "")
	equal(t, "the write", os.WriteFile("copy.toml", []byte("store = '"+config.DefaultStore+"'"), 0o600), nil)
	output := outputOf("restore --file " + backup + " -c copy.toml")()
	if !strings.Contains(output, "is the store of member") || strings.Contains(output, "does not set store") {
		t.Error(output)
	}
}
