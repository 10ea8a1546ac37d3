package main

import (
	"crypto/rand"
	"os"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// archiveTable puts a node's archive beside its store.
const archiveTable = "[archive]\ndir = \"archive\"\n"

// archived is Holdfast with an archive on the disk of its store.
var archived = &servers.Target{
	Name: "archived", Title: "Holdfast with an archive", Source: benchmark.Holdfast.Source,
	Configure: func(c *servers.Cluster, m *servers.Member) ([]string, error) {
		m.Tables = archiveTable
		return c.Configure(m)
	},
}

// keyed is Holdfast with an encrypted store.
var keyed = &servers.Target{
	Name: "keyed", Title: "Holdfast with a store key", Source: benchmark.Holdfast.Source,
	Configure: func(c *servers.Cluster, m *servers.Member) ([]string, error) {
		m.Settings = `store_key_file = "store.key"`
		must.Do(os.WriteFile(m.Path("store.key"), []byte(rand.Text()+rand.Text()), 0o600))
		return c.Configure(m)
	},
}

// recording is Holdfast with one more stream, which records its senders and gets no messages.
var recording = &servers.Target{
	Name: "recording", Title: "Holdfast beside a stream that records senders", Source: benchmark.Holdfast.Source,
	Configure: func(c *servers.Cluster, m *servers.Member) ([]string, error) {
		m.Settings = benchmark.RecordingStream
		return c.Configure(m)
	},
}

// variants are the systems that run only if -only names them.
var variants = []*servers.Target{keyed, archived, recording}

// archiveBytes is the size of the nodes' archives, with each file in whole blocks.
func (t *turn) archiveBytes() (sum int64) {
	const blockBytes = 4096
	for _, n := range t.cluster.Nodes {
		eachFile(n.Path("archive"), func(_ string, size int64) { sum += (size + blockBytes - 1) / blockBytes * blockBytes })
	}
	return sum
}
