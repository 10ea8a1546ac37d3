package impact

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"holdfast/node/config"
)

func TestOnlyTheQueueLimitOfMosquittoLowersNothing(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	included := write("mosquitto.conf", "listener 1883 127.0.0.1\nmax_queued_messages 200000\n")
	for own, want := range map[string]QueueLimits{
		"":                             {Messages: 200_000, OnlyRaises: true},
		"max_queued_messages = 200000": {Messages: 200_000},
	} {
		cfg, err := config.Load(write("holdfast.toml", fmt.Sprintf("store = %q\n[mqtt]\ninclude = %q\n%s\n", dir, included, own)), config.Overrides{})
		if err != nil {
			t.Fatal(err)
		}
		if got := QueueLimitsOf(cfg); got != want {
			t.Errorf("with %q: %+v", own, got)
		}
	}
}
