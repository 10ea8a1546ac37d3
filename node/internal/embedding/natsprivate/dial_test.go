package natsprivate

import (
	"errors"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/test/servers/natsserver"
	"holdfast/test/wait"
)

func startServer(t *testing.T, cluster string) *server.Server {
	t.Helper()
	const host, port = "127.0.0.1", server.RANDOM_PORT
	return natsserver.StartOptions(t, &server.Options{
		Cluster: server.ClusterOpts{Name: cluster, Host: host, Port: port}, LeafNode: server.LeafNodeOpts{Host: host, Port: port},
	})
}

func TestAServerDialsWithAndWithoutAReload(t *testing.T) {
	for _, reloads := range []bool{false, true} {
		dial, dialRoutes := Dial, DialRoutes
		if reloads { // as for a version that is not Verified
			dial, dialRoutes = dialByReload, dialRoutesByReload
		}
		s, peer, hub := startServer(t, "site"), startServer(t, "site"), startServer(t, "hub")
		at := func(port int) []*url.URL { return server.RoutesFromStr(fmt.Sprint("nats://127.0.0.1:", port)) }
		account, _ := s.LookupOrRegisterAccount("A")
		loaded := s.ConfigTime()
		if err := errors.Join(
			account.AddMapping("from", "to"),
			dial(s, []*server.RemoteLeafOpts{{LocalAccount: "A", URLs: at(CurrentOptions(hub).LeafNode.Port), FirstInfoTimeout: time.Minute}}),
			dialRoutes(s, at(peer.ClusterAddr().Port)),
		); err != nil {
			t.Fatal(err)
		}
		wait.Until(t, 20*time.Second, "both are connected", func() bool { return s.NumLeafNodes() == 1 && s.NumRemotes() == 1 })
		if got := !s.ConfigTime().Equal(loaded); got != reloads {
			t.Errorf("the server was reloaded: %v, want %v", got, reloads)
		}
		if Loaded(s, "A") != account || len(Mappings(account)) != 1 {
			t.Errorf("with reloads %v, the server has lost an account or its mapping", reloads)
		}
	}
}
