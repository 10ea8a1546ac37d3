package env

import (
	"cmp"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/serving/streamcheck"
)

// CheckSize is CheckFileStore, and also refuses a new or growing ring that the store cannot hold.
func (e *Env) CheckSize(config *server.StreamConfig) *server.ApiError {
	space := streamcheck.Space{Limit: e.StoreLimitBytes, Disk: e.DiskBytes()}
	return cmp.Or(space.CheckRing(config, e.storedConfig(config.Name)), e.CheckFileStore(config))
}

// CheckFileStore refuses a new or growing stream whose max_bytes exceeds the node's max_file_store.
func (e *Env) CheckFileStore(config *server.StreamConfig) *server.ApiError {
	return streamcheck.CheckFileStore(config, e.storedConfig(config.Name), e.Limits.MaxFileStore)
}

func (e *Env) storedConfig(stream string) *server.StreamConfig {
	if s := e.Account.Stream(stream); s != nil {
		return s.Config()
	}
	return nil
}
