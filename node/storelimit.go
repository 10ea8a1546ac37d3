package node

import (
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/host"
	"holdfast/node/config"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/process/reload"
)

// prepareStoreLimit reloads store_limit_mb and the included max_file_store. It is the first step that changes the
// member, because the other steps may need space in a store that is full.
func (n *Node) prepareStoreLimit(next *config.Config) (reload.Change, error) {
	limit, err := natsembed.StoreLimitBytes(next)
	if err != nil {
		return reload.Change{}, err
	}
	return reload.Change{Apply: func() error {
		n.dir.SetMaxBytes(limit)
		return n.call(func() { n.followStoreLimit(limit) })
	}}, nil
}

// followStoreLimit tells the front ends and the status of the store's limit. The loop calls it.
func (n *Node) followStoreLimit(limit int64) {
	if limit == n.storeLimit {
		return
	}
	n.logger.Info("the store has a new limit", "limit_mb", limit>>20, "former_limit_mb", n.storeLimit>>20)
	n.storeLimit = limit
	n.member.SetStorage(n.storage(n.links.Settings().Strict))
	n.observer.SetStoreLimit(limit)
}

// storage describes the store for JetStream's reports. The store holds both file and memory
// streams, and is synced before every acknowledgement. A limit of -1 means that only the disk
// limits it.
func (n *Node) storage(strict bool) server.JetStreamConfig {
	limit, directory := int64(-1), n.config.Store
	if n.storeLimit > 0 {
		limit = n.storeLimit
	}
	if absolute, err := filepath.Abs(directory); err == nil {
		directory = absolute
	}
	return server.JetStreamConfig{MaxMemory: limit, MaxStore: limit, StoreDir: directory, SyncAlways: true, Strict: strict}
}

// diskBytes measures the store's file system, which may have grown since the start.
func (n *Node) diskBytes() int64 {
	size, _ := host.DiskBytes(n.config.Store)
	return size
}
