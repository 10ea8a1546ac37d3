// Package inprocess runs Holdfast's nodes in the process of a test.
//
// A node reads its configuration from files and checks it, as `holdfast run` does. It keeps its log, shows the end of
// it if the test fails, and is killed when its owner ends. Every failure ends the owner, except in [Node.TryStart].
//
// Functions that begin with New start nothing, so that a test can change the description or the node first.
package inprocess

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
)

// Node is a node that a test can stop and start again.
type Node struct {
	*node.Node // of the last start that succeeded; nil before

	// Description and Member are what Configure writes. Both are nil if the test has its own file.
	Description *servers.Cluster
	Member      *servers.Member

	File      string           // the configuration; "" for the defaults
	Overrides config.Overrides // as on the command line
	Log       *servers.Log     // of all starts
	Logger    *slog.Logger     // writes to Log, unless the test replaces it

	owner servers.Owner
}

// FromFile returns a node for a configuration that the test writes itself.
func FromFile(owner servers.Owner, file string) *Node {
	log := servers.NewLog(owner, file)
	return &Node{File: file, Log: log, Logger: slog.New(slog.NewTextHandler(log, nil)), owner: owner}
}

// StartFile starts the node of a configuration. It does not wait until the node serves, which may need other nodes.
func StartFile(owner servers.Owner, file string) *Node {
	owner.Helper()
	n := FromFile(owner, file)
	n.Start()
	return n
}

// New configures a node that has no member list, and so is a cluster of its own.
func New(owner servers.Owner, description servers.Cluster) *Node {
	owner.Helper()
	description.Folder = owner.TempDir()
	m, err := description.NewMember("n1")
	must(owner, "prepare a node", err)
	return fromMember(owner, &description, m)
}

// Start starts the node of [New], and waits until it serves.
func Start(owner servers.Owner, description servers.Cluster) *Node {
	owner.Helper()
	n := New(owner, description)
	n.Start()
	n.AwaitServing()
	return n
}

func fromMember(owner servers.Owner, description *servers.Cluster, m *servers.Member) *Node {
	owner.Helper()
	n := FromFile(owner, m.Path(servers.ConfigFile))
	n.Description, n.Member = description, m
	n.Configure()
	return n
}

// Configure writes the node's files again, after a change of Description or Member.
func (n *Node) Configure() {
	n.owner.Helper()
	_, err := n.Description.Configure(n.Member)
	must(n.owner, "configure "+n.Member.Name, err)
}

// Write writes a file in the directory of the node's configuration.
func (n *Node) Write(name, text string) {
	n.owner.Helper()
	must(n.owner, "write "+name, os.WriteFile(filepath.Join(filepath.Dir(n.File), name), []byte(text), 0o600))
}

// Start starts the node, for the first time or after Stop or Kill. It does not wait until the node serves.
func (n *Node) Start() {
	n.owner.Helper()
	must(n.owner, "start "+n.File, n.TryStart())
}

// TryStart is Start for a node that may refuse.
func (n *Node) TryStart() error {
	cfg, err := config.Load(n.File, n.Overrides, node.Check)
	if err != nil {
		return err
	}
	started, err := node.Start(cfg, n.Logger)
	if err != nil {
		return err
	}
	n.Node = started
	n.owner.Cleanup(started.Kill)
	return nil
}

// AwaitServing waits until the node's clients can use JetStream.
func (n *Node) AwaitServing() {
	n.owner.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), servers.Timeout)
	defer cancel()
	must(n.owner, "wait for "+n.File, n.WaitServing(ctx))
}

// Shutdown stops the node gracefully.
func (n *Node) Shutdown() {
	n.owner.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), servers.Timeout)
	defer cancel()
	must(n.owner, "stop "+n.File, n.Stop(ctx))
}

// Name is the name of a node that has started.
func (n *Node) Name() string { return n.Status().Name }

// Running reports whether the node has started and has not ended since.
func (n *Node) Running() bool {
	if n.Node == nil {
		return false
	}
	select {
	case <-n.Done():
		return false
	default:
		return true
	}
}

// MonitorURL returns the URL of the node's monitor, without a path.
func (n *Node) MonitorURL() string { return fmt.Sprint("http://", n.MonitorAddr()) }

func must(owner servers.Owner, what string, err error) {
	owner.Helper()
	if err != nil {
		owner.Fatalf("%s: %v", what, err)
	}
}
