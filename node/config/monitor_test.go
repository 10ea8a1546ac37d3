package config

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestTheMonitorYieldsItsDefaultPortToTheIncludedOne(t *testing.T) {
	for _, c := range []struct{ clients, included, want string }{
		{"127.0.0.1:4222", `http: "127.0.0.1:8222"`, secondMonitor},
		{"127.0.0.1:4222", `http: localhost:8222`, secondMonitor},
		{"10.0.0.1:4222", `http: "0.0.0.0:8222"`, secondMonitor},
		{"10.0.0.1:4222", `https: "[::]:8222"`, secondMonitor},
		{"127.0.0.1:4222", `http: ":8222"`, secondMonitor},
		{"0.0.0.0:4222", `http: 8222`, secondMonitor},
		{"0.0.0.0:4222", `HTTP_Port = 8222`, secondMonitor},
		{"127.0.0.1:4222", "PORT: 8222\nmonitor_port: $PORT", secondMonitor},
		{"127.0.0.1:4222", `https_port: 8222`, secondMonitor},
		// These have always worked, so their monitor stays.
		{"127.0.0.1:4222", `http: "10.0.0.1:8222"`, DefaultMonitor},
		{"10.0.0.1:4222", `http_port: 8222`, DefaultMonitor},
		{"127.0.0.1:4222", `http_port: 8223`, DefaultMonitor},
		{"127.0.0.1:4222", `http {`, DefaultMonitor},
		{"127.0.0.1:4222", `include nats.conf`, DefaultMonitor},
	} {
		dir := t.TempDir()
		own := fmt.Sprintf("[nats]\nlisten = %q\ninclude = 'nats.conf'\n", c.clients)
		for name, text := range map[string]string{"nats.conf": c.included, "holdfast.toml": own} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cfg, err := Load(filepath.Join(dir, "holdfast.toml"), Overrides{})
		if err != nil {
			t.Fatal(err)
		}
		if cfg.Monitor.Listen != c.want {
			t.Errorf("%s, with clients at %s: the monitor is at %s, want %s", c.included, c.clients, cfg.Monitor.Listen, c.want)
		}
	}
}
