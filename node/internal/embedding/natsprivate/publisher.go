package natsprivate

import (
	"reflect"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// IsClientOf reports whether the sender is a client of an account. A service import shows its account the clients of others.
func (s Sender) IsClientOf(a *server.Account) bool {
	client := reflect.NewAt(layout().client, s.client)
	defer readLock(client)()
	own := *field[*server.Account](client, "acc")
	return *field[int](client, "kind") == server.CLIENT && own != nil && own.Name == a.Name
}

// MayPublish reports whether the permissions of a client allow a subject. It ignores allow_responses, whose grants a
// check would have to use up.
func (s Sender) MayPublish(subject string) bool {
	mu, d := at[sync.RWMutex](s.client, layout().mu), deviceFields()
	mu.RLock()
	defer mu.RUnlock()
	permissions := *at[unsafe.Pointer](s.client, d.permissions)
	if permissions == nil {
		return true
	}
	matches := func(list *server.Sublist) bool {
		plain, _ := list.NumInterest(subject)
		return plain > 0
	}
	allow := *at[*server.Sublist](permissions, d.publishAllow)
	deny := *at[*server.Sublist](permissions, d.publishDeny)
	return (allow == nil || matches(allow)) && (deny == nil || !matches(deny))
}
