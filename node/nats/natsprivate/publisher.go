package natsprivate

import (
	"net"
	"reflect"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// IsClientOf reports whether the sender is a client of an account. A service import shows its account the clients of others.
func (s Sender) IsClientOf(a *server.Account) bool {
	l := layout()
	mu := at[sync.RWMutex](s.client, l.mu)
	mu.RLock()
	defer mu.RUnlock()
	own := *at[*server.Account](s.client, deviceFields().account)
	return *at[int](s.client, l.kind) == server.CLIENT && own != nil && own.Name == a.Name
}

// IsNATSClient reports whether the sender is a program's own connection. It is false for devices and for other servers.
func (s Sender) IsNATSClient() bool {
	l := layout()
	mu := at[sync.RWMutex](s.client, l.mu)
	mu.RLock()
	defer mu.RUnlock()
	_, isInjector := (*at[net.Conn](s.client, deviceFields().socket)).(*standIn)
	return *at[int](s.client, l.kind) == server.CLIENT && *at[unsafe.Pointer](s.client, l.mqtt) == nil && !isInjector
}

// IsOwnLink reports whether the message has come from the streams of this node.
func (s Sender) IsOwnLink() bool {
	return *at[int](s.client, layout().kind) == server.LEAF && isOwnLink(reflect.NewAt(layout().client, s.client))
}

// IsOutside reports whether the message has come from another cluster. The node's own links have the leaf cluster own.
// A route names the leaf cluster from which it has a message, but not the gateway.
func (s Sender) IsOutside(own string) bool {
	switch *at[int](s.client, layout().kind) {
	case server.GATEWAY:
		return true
	case server.LEAF:
		return !s.IsOwnLink()
	case server.ROUTER:
		origin := *at[[]byte](s.client, deviceFields().messageOrigin)
		return len(origin) > 0 && string(origin) != own
	}
	return false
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
