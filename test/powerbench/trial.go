package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"holdfast/test/servers"
	"holdfast/test/testdisk"
)

const publishers = 4

var errEnded = errors.New("the server has ended at its start")

// trial runs one contender.
type trial struct {
	contender
	ctx context.Context
	dir string
}

// start returns a server that has admitted a client, and its address.
func (t *trial) start(store string) (n *servers.Node, address string, err error) {
	cluster := &servers.Cluster{}
	cluster.Folder, err = os.MkdirTemp(t.dir, "server-")
	if err != nil {
		return nil, "", err
	}
	target := &servers.Target{Configure: func(c *servers.Cluster, m *servers.Member) (arguments []string, err error) {
		m.Store = store
		arguments, address, err = t.configure(c, m)
		return arguments, err
	}}
	nodes, err := cluster.OnLoopback(target, t.program, 1)
	if err != nil {
		return nil, "", err
	}
	n = nodes[0]
	err = n.Start()
	if err != nil {
		return nil, "", err
	}
	err = servers.Await(t.ctx, servers.Timeout, 20*time.Millisecond, func() error {
		if !n.Process.Running() {
			return nil
		}
		return t.withClient(address, "probe", func(client) error { return nil })
	})
	if ended := n.Ended(); ended != nil {
		return nil, "", fmt.Errorf("%w: %v", errEnded, ended)
	}
	if err != nil {
		n.Process.Kill()
	}
	return n, address, err
}

func (t *trial) withClient(address, name string, use func(client) error) error {
	c, err := t.dial(t.ctx, address, name)
	if err != nil {
		return err
	}
	defer c.close()
	return use(c)
}

// prepare returns the store of a server that has stopped in order, and that keeps the messages for a reader.
func (t *trial) prepare() (store string, err error) {
	store, err = os.MkdirTemp(t.dir, "prepared-")
	if err != nil {
		return "", err
	}
	n, address, err := t.start(store)
	if err != nil {
		return "", err
	}
	defer n.Process.Stop(servers.Timeout)
	return store, t.withClient(address, reader, client.prepare)
}

// cutUnderLoad returns the payloads that were acknowledged before the power failure, and the store that it has left.
func (t *trial) cutUnderLoad(prepared string, messages int, random *rand.Rand) (acknowledged []string, store string, err error) {
	disk := testdisk.New()
	err = disk.Load(prepared)
	if err != nil {
		return nil, "", err
	}
	mount, err := disk.Mount()
	if err != nil {
		return nil, "", err
	}
	defer mount.Unmount()
	n, address, err := t.start(disk.Path())
	if err != nil {
		return nil, "", err
	}
	l := &load{disk: disk, wanted: messages}
	failures := make([]error, publishers)
	var group sync.WaitGroup
	for i := range publishers {
		name := fmt.Sprint("publisher", i)
		group.Go(func() { failures[i] = t.withClient(address, name, func(c client) error { return l.publish(c, name) }) })
	}
	group.Wait()
	n.Process.Kill()
	store, err = os.MkdirTemp(t.dir, "cut-")
	err = errors.Join(append(failures, err)...)
	if err != nil {
		return nil, "", err
	}
	cut := disk.Cut()
	cut.Advance(l.moment)
	return l.acknowledged, store, cut.Lay(random, store)
}

// readBack starts the server, and returns the payloads that it still has.
func (t *trial) readBack(store string) (found map[string]bool, err error) {
	defer os.RemoveAll(store)
	n, address, err := t.start(store)
	if err != nil {
		return nil, err
	}
	defer n.Process.Kill()
	found = map[string]bool{}
	return found, t.withClient(address, reader, func(c client) error { return c.readAll(found) })
}

// load collects the acknowledgements of all publishers.
type load struct {
	disk   *testdisk.Disk
	wanted int

	mu           sync.Mutex
	acknowledged []string
	moment       int // of the disk, at the last of them
}

func (l *load) publish(c client, name string) error {
	for number := 0; ; number++ {
		payload := fmt.Sprintf("%s %089d", name, number)
		err := c.publish(payload)
		if err != nil {
			return err
		}
		precedesCut := l.note(payload)
		if !precedesCut {
			return nil
		}
	}
}

func (l *load) note(payload string) (precedesCut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.acknowledged) == l.wanted {
		return false
	}
	l.acknowledged = append(l.acknowledged, payload)
	l.moment = l.disk.Length()
	return true
}
