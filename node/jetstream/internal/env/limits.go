package env

import (
	"cmp"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/stanmap"
	"holdfast/node/internal/serving/streamcheck"
)

// CheckSize is CheckFileStore, and also refuses a new or growing ring that the store cannot hold.
func (e *Env) CheckSize(config *server.StreamConfig) *server.ApiError {
	var old *server.StreamConfig
	if s := e.Account.Stream(config.Name); s != nil {
		old = s.Config()
	}
	return cmp.Or(streamcheck.CheckRing(config, old, e.StoreLimitBytes), e.CheckFileStore(config))
}

// CheckFileStore refuses a stream whose max_bytes exceeds the node's max_file_store. A stream that
// exists may keep or lower its max_bytes. A channel is exempt, because NATS Streaming opens it
// without this check and with a large default.
func (e *Env) CheckFileStore(config *server.StreamConfig) *server.ApiError {
	limit, old := e.Limits.MaxFileStore, e.Account.Stream(config.Name)
	if limit <= 0 || config.Storage == server.MemoryStorage || config.MaxBytes <= limit || config.Metadata[stanmap.ChannelKey] != "" ||
		old != nil && old.Config().Storage == config.Storage && config.MaxBytes <= old.Config().MaxBytes {
		return nil
	}
	return server.NewJSStorageResourcesExceededError()
}
