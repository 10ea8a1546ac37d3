package inprocess

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/test/servers"
	"holdfast/test/wait"
)

// Cluster is the nodes of one cluster, n1 first. It is not empty.
type Cluster []*Node

// NewCluster configures a cluster with a list of so many members. They share one Description.
func NewCluster(owner servers.Owner, description servers.Cluster, size int) Cluster {
	owner.Helper()
	description.Folder = owner.TempDir()
	must(owner, "prepare a cluster", description.AddMembers(size))
	var c Cluster
	for _, m := range description.Members {
		c = append(c, fromMember(owner, &description, m))
	}
	return c
}

// StartCluster starts the cluster of [NewCluster], and waits until it is whole.
func StartCluster(owner servers.Owner, description servers.Cluster, size int) Cluster {
	owner.Helper()
	c := NewCluster(owner, description, size)
	c.Start()
	return c
}

// Configure writes the files of all nodes again.
func (c Cluster) Configure() {
	for _, n := range c {
		n.owner.Helper()
		n.Configure()
	}
}

// Start starts the nodes that do not run, and waits until the cluster is whole.
func (c Cluster) Start() {
	c[0].owner.Helper()
	for _, n := range c {
		if !n.Running() {
			n.Start()
		}
	}
	c.AwaitWhole()
}

// AwaitWhole waits until every node serves, and counts every member as a voter. A member serves its clients before it
// votes, so a cluster that only serves may not survive the loss of a node.
func (c Cluster) AwaitWhole() {
	c[0].owner.Helper()
	must(c[0].owner, "wait for the cluster", wait.Poll(servers.Timeout, c.whole))
}

func (c Cluster) whole() error {
	for _, n := range c {
		s := n.Status()
		if !s.Serving {
			return fmt.Errorf("%s does not serve: %s", s.Name, s.Waiting)
		}
		for _, m := range s.Members {
			if m.State != "voter" {
				return fmt.Errorf("%s says that %s is %s", s.Name, m.Name, m.State)
			}
		}
	}
	return nil
}

// Leader waits until the running nodes agree on a leader among themselves, and returns it.
func (c Cluster) Leader() (leader *Node) {
	c[0].owner.Helper()
	must(c[0].owner, "wait for a leader", wait.Poll(servers.Timeout, func() error {
		running := slices.DeleteFunc(slices.Clone(c), func(n *Node) bool { return !n.Running() })
		for _, candidate := range running {
			disagrees := func(n *Node) bool { return n.Status().Leader != candidate.Name() }
			if !slices.ContainsFunc(running, disagrees) {
				leader = candidate
				return nil
			}
		}
		return errors.New("the nodes do not agree on one that runs")
	}))
	return leader
}

// Without returns the other nodes.
func (c Cluster) Without(nodes ...*Node) Cluster {
	return slices.DeleteFunc(slices.Clone(c), func(n *Node) bool { return slices.Contains(nodes, n) })
}

// ClientURL returns the URLs of all nodes, for nats.Connect.
func (c Cluster) ClientURL() string {
	var urls []string
	for _, n := range c {
		urls = append(urls, n.ClientURL())
	}
	return strings.Join(urls, ",")
}
