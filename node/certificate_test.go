package node

import (
	"log/slog"
	"testing"
	"time"

	"holdfast/node/config"
	"holdfast/node/internal/process/certs"
	"holdfast/test/testcert"
)

// A running node presents a renewed certificate to the mesh and to routes.
func TestRenewedCertificatesAreUsed(t *testing.T) {
	a := testcert.NewAuthority(t)
	a.Issue(2, 100)
	cfg := config.Default()
	cfg.Store, cfg.NATS.Listen, cfg.Monitor.Listen = t.TempDir(), "127.0.0.1:0", "127.0.0.1:0"
	cfg.Cluster.TLS = a.Files
	cfg.Cluster.Members = []config.Member{{Name: "n1", Mesh: ownAddress(t), Routes: ownAddress(t)}, {Name: "n2", Mesh: ownAddress(t), Routes: ownAddress(t)}}
	cfg.Cluster.Listen, cfg.NATS.Routes = cfg.Cluster.Members[0].Mesh, cfg.Cluster.Members[0].Routes
	n, err := Start(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Kill()
	expect := func(when string, serial int64) {
		t.Helper()
		if mesh, routes := a.PresentedSerial(cfg.Cluster.Listen), a.PresentedSerial(cfg.NATS.Routes); mesh != serial || routes != serial {
			t.Errorf("%s: certificate %d in the mesh, %d for routes; want %d", when, mesh, routes, serial)
		}
	}
	expect("at first", 2)
	a.Issue(3, 100)
	time.Sleep(certs.ReloadInterval)
	expect("after it was renewed", 3)
}
