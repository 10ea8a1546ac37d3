package natsprivate

import (
	"github.com/nats-io/nats-server/v2/server"
)

// WatchDirectory adds callbacks to a resolver that has started. The server calls stored with a new JWT, before
// it responds to the push, and stored calls apply to have the server apply the JWT. The server calls deleted
// with the resolver locked.
func WatchDirectory(store *server.DirJWTStore, stored func(account string, apply func()), deleted func(account string)) {
	store.Lock()
	defer store.Unlock()
	wrap := func(name string, around func(account string, apply func())) {
		callback := field[server.JWTChanged](store, name)
		own := *callback
		*callback = func(account string) {
			around(account, func() {
				if own != nil {
					own(account)
				}
			})
		}
	}
	wrap("changed", stored)
	wrap("deleted", func(account string, apply func()) {
		apply()
		deleted(account)
	})
}
