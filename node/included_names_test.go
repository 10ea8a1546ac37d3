package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/node/config"
)

// The API of such a domain could not be told from acks and other subjects of JetStream.
func TestAReservedDomainIsRefused(t *testing.T) {
	cfg := config.Default()
	cfg.Store, cfg.NATS.Include = filepath.Join(t.TempDir(), "store"), filepath.Join(t.TempDir(), "nats.conf")
	cfg.NATS.Listen, cfg.Monitor.Listen = "127.0.0.1:0", "127.0.0.1:0"
	if err := os.WriteFile(cfg.NATS.Include, []byte("jetstream { domain: ACK }"), 0o600); err != nil {
		t.Fatal(err)
	}
	n, err := Start(cfg, slog.New(slog.DiscardHandler))
	if err == nil {
		n.Kill()
	}
	if err == nil || !strings.Contains(err.Error(), `"ACK" is reserved`) {
		t.Errorf("error %v, want one about the domain", err)
	}
}

func TestAnImportMayNameAnAccountByItsHash(t *testing.T) {
	in, err := include(t, `accounts {
		A { jetstream: enabled, exports [{service: "$JS.ACK.*.{{account-hash()}}.>"}] }
		B { jetstream: enabled, imports [{service: {account: A, subject: "$JS.ACK.*.{{account-hash-import()}}.>"}}] }
	}`)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := in.accounts[1].services, []string{"$JS.ACK.*.*.>"}; !slices.Equal(got, want) {
		t.Errorf("B imports %q, want %q", got, want)
	}
}
