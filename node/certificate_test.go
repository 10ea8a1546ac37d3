package node_test

import (
	"fmt"
	"testing"
	"time"

	"holdfast/node/internal/process/certs"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/testcert"
)

func clusterTLS(a *testcert.Authority) string {
	return fmt.Sprintf("[cluster.tls]\ncert = %q\nkey = %q\nca = %q", a.Files.Cert, a.Files.Key, a.Files.CA)
}

// A running node presents a renewed certificate to the mesh and to routes.
func TestRenewedCertificatesAreUsed(t *testing.T) {
	t.Parallel()
	a := testcert.NewAuthority(t)
	a.Issue(2, 100)
	n := inprocess.NewCluster(t, servers.Cluster{Tables: clusterTLS(a)}, 2)[0]
	n.Start()
	expect := func(when string, serial int64) {
		t.Helper()
		mesh, routes := a.PresentedSerial(n.Member.Address(servers.MeshPort)), a.PresentedSerial(n.Member.Address(servers.RoutePort))
		if mesh != serial || routes != serial {
			t.Errorf("%s: certificate %d in the mesh, %d for routes; want %d", when, mesh, routes, serial)
		}
	}
	expect("at first", 2)
	a.Issue(3, 100)
	time.Sleep(certs.ReloadInterval)
	expect("after it was renewed", 3)
}
