package natsprivate

import (
	"github.com/nats-io/nats-server/v2/server"
)

// WatchDirectory adds callbacks to a resolver that has started. The server calls stored after it has
// applied a new JWT, and before it responds to the push. It calls deleted with the resolver locked.
func WatchDirectory(store *server.DirJWTStore, stored, deleted func(account string)) {
	store.Lock()
	defer store.Unlock()
	for name, after := range map[string]func(string){"changed": stored, "deleted": deleted} {
		callback := field[server.JWTChanged](store, name)
		before := *callback
		*callback = func(account string) {
			if before != nil {
				before(account)
			}
			after(account)
		}
	}
}
