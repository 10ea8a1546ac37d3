package main

import (
	"errors"

	"holdfast/test/servers"
)

// archiveTable puts a node's archive beside its store.
const archiveTable = "[archive]\ndir = \"archive\"\n"

// archived is Holdfast with an archive on the disk of its store. It runs only if -only names it.
var archived = &servers.Target{
	Name: "archived", Title: "Holdfast with an archive", Source: servers.Targets[0].Source,
	Configure: func(c *servers.Cluster, m *servers.Member) ([]string, error) {
		m.Tables = archiveTable
		return c.Configure(m)
	},
}

// archiveBytes is the size of the nodes' archives, with each file in whole blocks.
func (c *cluster) archiveBytes() (sum int64, err error) {
	const blockBytes = 4096
	for _, n := range c.nodes {
		err = errors.Join(err, eachFile(n.Path("archive"), func(_ string, size int64) error {
			sum += (size + blockBytes - 1) / blockBytes * blockBytes
			return nil
		}))
	}
	return sum, err
}
