package integration

import (
	"net/http"
	"time"

	"holdfast/test/servers"
)

// target is the kind of server that the tests talk to.
type target interface {
	// kind says how the binary is built and configured.
	kind() *servers.Target
	// view asks a running node for its opinion of the cluster.
	view(n *node) (view, error)
	// settle waits after a stream or consumer was created, changed or deleted
	// until clients of every node see the difference.
	settle()
}

// view is one node's opinion.
type view struct {
	ready  bool   // serves clients
	leader string // name of the node that leads; empty when unknown
}

// holdfast is the binary of this module.
type holdfast struct{}

func (holdfast) kind() *servers.Target { return servers.Named("holdfast") }

func (holdfast) view(n *node) (view, error) {
	s, err := n.status()
	if err != nil {
		return view{}, err
	}
	code, _, err := get(n.monitorURL("/healthz"))
	if err != nil {
		return view{}, err
	}
	return view{ready: code == http.StatusOK, leader: s.Leader}, nil
}

// settle has nothing to wait for: what is answered can be used.
func (holdfast) settle() {}

// natsServer is the server that the API comes from.
type natsServer struct{}

func (natsServer) kind() *servers.Target { return servers.Named("always") }

func (natsServer) view(n *node) (view, error) {
	code, _, err := get(n.monitorURL("/healthz"))
	if err != nil || code != http.StatusOK {
		return view{}, err
	}
	var jsz struct {
		Meta *struct {
			Leader string `json:"leader"`
		} `json:"meta_cluster"`
	}
	if err := n.member().Get("/jsz", &jsz); err != nil {
		return view{}, err
	}
	if jsz.Meta == nil {
		return view{ready: true, leader: n.name}, nil
	}
	return view{ready: true, leader: jsz.Meta.Leader}, nil
}

// settle gives the routes time to tell every server of the new subscriptions,
// which JetStream does not wait for before it answers.
func (natsServer) settle() { time.Sleep(300 * time.Millisecond) }
