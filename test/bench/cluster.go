package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/test/servers"
)

// stopTime is how long a node may take to stop before it is killed.
const stopTime = 15 * time.Second

// cluster is the nodes of one target, in a folder of their own.
type cluster struct {
	servers.Cluster
	nodes []*node
}

// node is one member and, after Start, its process.
type node struct {
	*servers.Node
	told bool // it was asked to end
}

// newCluster makes folders, ports and configurations; nothing runs yet.
func newCluster(t *servers.Target, program, dir, secret string, size int) (*cluster, error) {
	folder, err := os.MkdirTemp(dir, t.Name+"-")
	if err != nil {
		return nil, err
	}
	c := &cluster{Cluster: servers.Cluster{Name: "bench", Folder: folder, Secret: secret}}
	nodes, err := c.OnLoopback(t, program, size)
	for _, n := range nodes {
		c.nodes = append(c.nodes, &node{Node: n})
	}
	return c, err
}

// stop asks all processes to end and kills those that do not.
func (c *cluster) stop() {
	var ended sync.WaitGroup
	for _, n := range c.nodes {
		ended.Go(func() { n.Process.Stop(stopTime) })
	}
	ended.Wait()
}

// dead names the nodes whose processes ended although nobody asked them to,
// with the end of their logs.
func (c *cluster) dead() error {
	var err error
	for _, n := range c.nodes {
		if n.Process != nil && !n.told {
			err = errors.Join(err, n.Ended())
		}
	}
	return err
}

// named is the node of that name, nil if there is none.
func (c *cluster) named(name string) *node {
	for _, n := range c.nodes {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// usage is a reading of the resources that the nodes have used since they started.
type usage struct {
	at        time.Time
	processor time.Duration
	written   int64 // bytes that the kernel writes to disk for them
	read      int64 // bytes that it has read from disk for them
	anonymous int64 // the part of resident that is not the page cache of a file, such as the program
	resident  int64 // bytes of memory that they have now
}

func (c *cluster) usage() (usage, error) { return usageOf(c.nodes...) }

func usageOf(nodes ...*node) (usage, error) {
	u := usage{at: time.Now()}
	for _, n := range nodes {
		// This is the clock of clock_getcpuclockid(3). /proc/PID/stat is too coarse for an idle node.
		var used unix.Timespec
		if err := unix.ClockGettime(int32(^n.Process.PID()<<3|2), &used); err != nil {
			return u, fmt.Errorf("read the processor time of %s: %w", n.Name, err)
		}
		for key, sum := range map[string]*int64{"write_bytes": &u.written, "read_bytes": &u.read} {
			bytes, err := strconv.ParseInt(field(fmt.Sprintf("/proc/%d/io", n.Process.PID()), key), 10, 64)
			if err != nil {
				return u, fmt.Errorf("read the %s of %s: %w", key, n.Name, err)
			}
			*sum += bytes
		}
		for key, sum := range map[string]*int64{"VmRSS": &u.resident, "RssAnon": &u.anonymous} {
			var kib int64
			if _, err := fmt.Sscan(field(fmt.Sprintf("/proc/%d/status", n.Process.PID()), key), &kib); err != nil {
				return u, fmt.Errorf("read the %s of %s: %w", key, n.Name, err)
			}
			*sum += kib << 10
		}
		u.processor += time.Duration(used.Nano())
	}
	return u, nil
}
