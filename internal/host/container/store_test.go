package container

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/host/unit"
)

// inRoot gives the test a file system with some empty files.
func inRoot(t *testing.T, files ...string) {
	root, state := Root, unit.StateDirectory
	t.Cleanup(func() { Root, unit.StateDirectory = root, state })
	Root = t.TempDir()
	unit.StateDirectory = filepath.Join(Root, "var/lib/holdfast")
	for _, file := range files {
		name, text, _ := strings.Cut(file, "=")
		path := filepath.Join(Root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestTheStoreIsWhereTheDataIsOrWhereItLasts(t *testing.T) {
	const own, usual = "/var/lib/holdfast", "/mosquitto/data/holdfast"
	for name, c := range map[string]struct {
		files, location string
		mount
		store, says string
	}{
		"no mount":                      {"", "", notMounted, own, ""},
		"a writable mount":              {"mosquitto/data/mosquitto.db", "", writable, usual, ""},
		"another location":              {"", "/data", writable, "/data/holdfast", ""},
		"files of Mosquitto's user":     {"mosquitto/data/mosquitto.db", "", unwritable, own, "chown -R"},
		"a read-only mount and a store": {own + "/current", "", unwritable, own, "without :ro"},
		"a store of an earlier release": {own + "/current", "", writable, own, "the same volume"},
		"a store that is unreadable":    {own + "-record/record", "", writable, own, "the same volume"},
		"a store that is not writable":  {usual + "/current", "", unwritable, usual, ""},
		"an edited location":            {usual + "/current", "/data", writable, usual, ""},
		"the location /var/lib":         {own + "/current", "/var/lib", notMounted, own, ""},
		"a closed mount":                {"", "", closed, "", "may have the store"},
		"a closed mount and a store":    {own + "/current", "", closed, own, "chown -R"},
		"two stores":                    {own + "/current " + usual + "/current", "", writable, "", "both"},
	} {
		t.Run(name, func(t *testing.T) {
			inRoot(t, strings.Fields(c.files)...)
			if c.location != "" {
				c.location = Root + c.location
			}
			store, says, err := chooseStore(c.location, func(string) mount { return c.mount })
			if err != nil {
				says = err.Error()
			}
			if strings.TrimPrefix(store, Root) != c.store || !strings.Contains(says, c.says) || (says == "") != (c.says == "") {
				t.Errorf("got %q, %q; want %q, %q", store, says, c.store, c.says)
			}
		})
	}
}

func TestADirectoryBesideTheDefaultStoreIsNoMount(t *testing.T) {
	inRoot(t)
	if got := mountAt(filepath.Join(Root, "var/lib/mosquitto")); got != notMounted {
		t.Errorf("got %d", got)
	}
}

func TestMosquittosFileIsFoundUnderOtherNames(t *testing.T) {
	for file, isFound := range map[string]bool{
		"mosquitto/config/plant.conf": true, "mosquitto/config/broker.cfg=# ours\nlistener 1883": true, "etc/mosquitto/mosquitto.conf": true,
		"mosquitto/config/conf.d/auth.conf": true, "mosquitto-no-auth.conf": false, "mosquitto/config/passwd=a:b": false,
		"mosquitto/config/mosquitto.conf.example=#listener 1883": false,
	} {
		inRoot(t, file)
		if got := OtherMosquittoFile(); (got != "") != isFound {
			t.Errorf("%s: got %q", file, got)
		}
	}
}
