package natsprivate

import (
	"cmp"
	"maps"
	"net"
	"reflect"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Client is the connection of a NATS client. It is comparable, and may be used after the connection has closed.
type Client struct{ sender Sender }

func (c Client) value() reflect.Value { return reflect.NewAt(layout().client, c.sender.client) }

// Clients returns the NATS clients that have reached a server over the network.
func Clients(s *server.Server) (clients []Client) {
	for _, c := range withoutDevices(s) {
		clients = append(clients, Client{Sender{c}})
	}
	return slices.DeleteFunc(clients, func(c Client) bool { return !c.sender.IsNATSClient() || c.socket() == nil })
}

// withoutDevices returns the clients in the server's table that do not speak MQTT.
func withoutDevices(s *server.Server) []unsafe.Pointer {
	unlock := readLock(s)
	table := *(*map[uint64]unsafe.Pointer)(open(s, "clients").Addr().UnsafePointer())
	clients := slices.AppendSeq(make([]unsafe.Pointer, 0, len(table)), maps.Values(table))
	unlock()
	// The field is set before the table gets the client, so it needs no lock. Without locks, the cache misses of this loop overlap.
	mqtt := layout().mqtt
	return slices.DeleteFunc(clients, func(c unsafe.Pointer) bool { return *at[unsafe.Pointer](c, mqtt) != nil })
}

// FindClient returns the one of Clients that has an ID.
func FindClient(s *server.Server, id uint64) (c Client, isOpen bool) {
	unlock := readLock(s)
	found := open(s, "clients").MapIndex(reflect.ValueOf(id))
	unlock()
	if !found.IsValid() {
		return Client{}, false
	}
	return OwnConnection(Sender{found.UnsafePointer()})
}

// socket returns the socket below TLS and the server's wrappers. It is nil for a client in this process, and for a closed one.
func (c Client) socket() net.Conn {
	for conn := socketOf(c.value()); conn != nil; conn = below(conn) {
		if socket, is := conn.(*net.TCPConn); is {
			return socket
		}
	}
	return nil
}

// below returns the connection that another wraps, or nil. The server's wrappers embed it: one holds the bytes that were read
// to recognise TLS, and one has the address from a proxy's header.
func below(conn net.Conn) net.Conn {
	if secured, is := conn.(interface{ NetConn() net.Conn }); is {
		return secured.NetConn()
	}
	if wrapper := reflect.Indirect(reflect.ValueOf(conn)); wrapper.Kind() == reflect.Struct {
		if embedded := wrapper.FieldByName("Conn"); embedded.IsValid() {
			inner, _ := reflect.TypeAssert[net.Conn](embedded)
			return inner
		}
	}
	return nil
}

// Names returns the account, the user, the name that the client has given itself, and its address. None is a secret.
func (c Client) Names() (account, user, name, address string) {
	v := c.value()
	if conn := socketOf(v); conn != nil {
		address = conn.RemoteAddr().String() // behind a proxy, the socket has the proxy's address
	}
	defer readLock(v)()
	if a := *field[*server.Account](v, "acc"); a != nil {
		account = a.Name
	}
	opts := field[server.ClientOpts](v, "opts")
	return account, cmp.Or(opts.Nkey, opts.Username, *field[string](v, "pubKey")), opts.Name, address
}

// Holdings returns the number of the client's subscriptions, and the bytes that wait for its socket. Both are 0 once it is closed.
func (c Client) Holdings() (subscriptions int, unsentBytes int64) {
	v := c.value()
	defer readLock(v)()
	if *field[net.Conn](v, "nc") == nil {
		return 0, 0
	}
	return open(v, "subs").Len(), *field[int64](v, "out", "pb")
}

// Queued counts all messages that the server has queued for the client so far, and the bytes of their headers and payloads.
func (c Client) Queued() (messages, bytes int64) {
	v := c.value()
	defer readLock(v)()
	return *field[int64](v, "outMsgs"), *field[int64](v, "outBytes")
}

// EditSubscriptionLimit replaces the client's max_subscriptions, which is negative for none. The client keeps the subscriptions
// that it has. A reload or a new JWT may set the configured limit again. Edit must not use the client.
func (c Client) EditSubscriptionLimit(edit func(limit int32) int32) {
	v := c.value()
	defer lock(v)()
	limit := field[int32](v, "msubs")
	atomic.StoreInt32(limit, edit(*limit))
}

// Abort closes the socket. The server's own way would keep the unsent bytes until the write in progress has timed out.
func (c Client) Abort() {
	if socket := c.socket(); socket != nil {
		_ = socket.Close() // it fails if the client has just left
	}
}

// InboxOwner returns the client of this server that subscribes to an inbox. Otherwise isRouted says that a client of another
// server of the cluster does. The longest pattern counts, so that a client that watches ">" changes nothing.
func InboxOwner(a *server.Account, inbox string) (owner Client, isHere, isRouted bool) {
	var best reflect.Value
	longest := 0
	for _, sub := range subscriptionsTo(a, inbox) {
		client := open(sub, "client")
		unlock := readLock(client)
		length := open(sub, "subject").Len()
		unlock()
		if length > longest {
			best, longest = sub, length
		}
	}
	if longest == 0 {
		return Client{}, false, false
	}
	client := open(best, "client")
	if kindOf(client) == server.ROUTER {
		return Client{}, false, !*field[bool](best, "leaf") && text(best, "origin") == ""
	}
	owner = Client{Sender{client.UnsafePointer()}}
	return owner, owner.sender.IsNATSClient(), false
}
