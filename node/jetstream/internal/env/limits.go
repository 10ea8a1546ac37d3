package env

import "github.com/nats-io/nats-server/v2/server"

// CheckFileStore refuses a stream whose max_bytes exceeds the node's max_file_store. A stream that
// exists may keep or lower its max_bytes.
func (e *Env) CheckFileStore(config *server.StreamConfig) *server.ApiError {
	limit, old := e.Limits.MaxFileStore, e.Account.Stream(config.Name)
	if limit <= 0 || config.Storage == server.MemoryStorage || config.MaxBytes <= limit ||
		old != nil && old.Config().Storage == config.Storage && config.MaxBytes <= old.Config().MaxBytes {
		return nil
	}
	return server.NewJSStorageResourcesExceededError()
}
