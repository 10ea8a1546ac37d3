package cli

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cli/internal/site"
)

func admitsAPlainDevice(k *keyTrial) bool {
	conn, err := net.Dial("tcp", k.value("address_new"))
	return err == nil && admitsADevice(conn)
}

func TestCheckNamesTheLinesOfMosquittosFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	check := func(text string) string {
		return "check --mosquitto " + writeFile(t, filepath.Join(dir, "mosquitto.conf"), text)
	}
	expect(t, check("listener 1883\npsk_file keys\nacl_flie acl\n"), 1, "mosquitto.conf:2: ", "mosquitto.conf:3: ")
	expect(t, check("listener 1883\nacl_file missing\n"), 1, "mosquitto.conf:2: acl_file: ")
	expect(t, check("listener 1883\nlistener 1883\n"), 1, "the same port")
	expect(t, check("listener 1883 0.0.0.0\nlistener 1883 ::\nlog_dest stdout\n"), 0, "no effect: log_dest", "8388608 bytes", "admits nobody")
	asTOML := strings.Replace(check("pid_file /run/mosquitto.pid\npersistence true\n"), "--mosquitto", "-c", 1)
	expect(t, asTOML, 1, "use --mosquitto FILE")
}

func TestTheNotesOnDebiansFileBeginWithTheClosedPortAndNameNoForeignKey(t *testing.T) {
	t.Parallel()
	file := writeFile(t, filepath.Join(t.TempDir(), "mosquitto.conf"), "pid_file /run/mosquitto.pid\npersistence true\nlog_dest stdout\n")
	_, out := holdfast("check", "--mosquitto", file)
	first, rest, _ := strings.Cut(out, "\n")
	for _, word := range []string{"warning: ", "Authorization Violation", "holdfast user add"} {
		equal(t, "the first line has "+word, strings.Contains(first, word), true)
	}
	for _, word := range []string{"warning: ", "mqtt.include", "nats.include", "max_pending", "upgrade"} {
		equal(t, "the other lines have "+word, strings.Contains(rest, word), false)
	}
}

func TestACopyOfMosquittosFileIsCheckedInItsPlace(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, site.ConfigFile), "store = 'data'\nnats.include = 'nats.conf'\nmqtt.include = 'mosquitto.conf'\n")
	writeFile(t, filepath.Join(dir, "nats.conf"), "max_payload: 4321\n")
	writeFile(t, filepath.Join(dir, "acl"), "topic dney #\n")
	original := writeFile(t, filepath.Join(dir, "mosquitto.conf"), "listener 1883\n")
	edited := writeFile(t, filepath.Join(t.TempDir(), "edited"), "listener 1883\nacl_file acl\n")
	expect(t, "check -c "+edited+" --in-place-of "+original, 1, "acl:1: ")
}

func TestAMachineGetsTheFilesThatMosquittosFileNames(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	expect(t, "init --secure --dir "+dir+" n1=10.0.0.1", 0)
	for name, text := range map[string]string{
		site.SharedFile:  contentOf(filepath.Join(dir, site.SharedFile)) + "\n[mqtt]\ninclude = 'mosquitto.conf'\n",
		"mosquitto.conf": "include_dir conf.d\n", "conf.d/users.conf": "password_file passwd\n", "passwd": "",
		"n1/conf.d/port.conf": "listener 1883\nacl_file /etc/holdfast/acl\n", "acl": "",
	} {
		equal(t, "the error of mkdir", os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700), nil)
		writeFile(t, filepath.Join(dir, name), text)
	}
	expect(t, "prepare --dir "+dir, 0, "is valid")
	s := sure(site.Open(dir))
	files := sure(s.Files(s.Members[0]))
	for name := range strings.FieldsSeq("mosquitto.conf conf.d/users.conf conf.d/port.conf passwd acl") {
		equal(t, fmt.Sprint("the machine gets ", name), files[name].Path != "" && !files[name].Missing, true)
	}
	equal(t, "the passwords are secret", files["passwd"].Secret, true)

	writeFile(t, filepath.Join(dir, "conf.d/users.conf"), "password_file /only/on/the/machine\n")
	expect(t, "prepare --dir "+dir, 0, "deploy checks it on the machine")
}
