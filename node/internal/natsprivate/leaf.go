package natsprivate

import (
	"net"
	"reflect"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Dial makes a running server dial leaf node remotes, and dial them again when they are lost.
//
//go:linkname Dial github.com/nats-io/nats-server/v2/server.(*Server).solicitLeafNodeRemotes
func Dial(s *server.Server, remotes []*server.RemoteLeafOpts)

//go:linkname markAsRemoved github.com/nats-io/nats-server/v2/server.(*leafNodeCfg).markAsRemoved
func markAsRemoved(remote unsafe.Pointer)

//go:linkname removeClient github.com/nats-io/nats-server/v2/server.(*Account).removeClient
func removeClient(a *server.Account, connection unsafe.Pointer) int

//go:linkname renewSubscriptions github.com/nats-io/nats-server/v2/server.(*client).processSubsOnConfigReload
func renewSubscriptions(connection unsafe.Pointer, accounts map[string]struct{})

// StopDialling ends what Dial began for the remote at an address. It leaves an open connection alone.
func StopDialling(s *server.Server, address string) {
	defer lock(s)()
	remotes := open(reflect.ValueOf(s), "leafRemoteCfgs")
	for _, remote := range remotes.MapKeys() {
		if urls := (*Field[*server.RemoteLeafOpts](remote.Interface(), "RemoteLeafOpts")).URLs; len(urls) == 1 && urls[0].Host == address {
			markAsRemoved(remote.UnsafePointer())
			remotes.SetMapIndex(remote, reflect.Value{})
		}
	}
}

// AllowLeafs lets an account have so many more leaf connections than its limit says, or fewer if count
// is negative. It lowers the count of connections at other servers, which a new limit does not reset.
func AllowLeafs(a *server.Account, count int) {
	defer lock(a)()
	*Field[int32](a, "nrleafs") -= int32(count)
}

// Exempt takes a leaf connection off its account's list of connections. The server walks that list to
// apply a new limit and to close the connections beyond it. The connection keeps its subscriptions, and
// does not count towards max_connections. The caller calls release once the connection is lost.
func Exempt(s *server.Server, a *server.Account, connection any) (release func()) {
	key, list := reflect.ValueOf(connection), open(reflect.ValueOf(a), "clients")
	// The server derives its counts from the length of the list. These keep the reported ones true.
	adjust := func(by int32) {
		*Field[int32](a, "sysclients") += by
		*Field[int32](a, "nrclients") += by
	}
	defer lock(a)()
	if !list.MapIndex(key).IsValid() {
		return func() {} // it is closed already
	}
	list.SetMapIndex(key, reflect.Value{})
	adjust(-1)
	if list.Len() == 0 {
		atomic.AddInt32(Field[int32](s, "activeAccounts"), -1)
	}
	return func() {
		unlock := lock(a)
		if list.IsNil() { // the server has shut down
			unlock()
			return
		}
		list.SetMapIndex(key, reflect.ValueOf(struct{}{}))
		adjust(1)
		unlock()
		removeClient(a, key.UnsafePointer())
	}
}

// FollowImports makes the subscriptions of a connection follow the present stream imports of its account.
func FollowImports(connection any, account string) {
	renewSubscriptions(reflect.ValueOf(connection).UnsafePointer(), map[string]struct{}{account: {}})
}

// WrapSocket replaces the socket of an open connection, as the server itself does when it starts TLS.
// The server's next write goes to the replacement, and so does every read after the one in progress.
// It returns false if the connection is closed.
func WrapSocket(connection any, wrap func(*net.TCPConn) net.Conn) bool {
	defer lock(connection)()
	socket := Field[net.Conn](connection, "nc")
	tcp, ok := (*socket).(*net.TCPConn)
	if ok {
		*socket = wrap(tcp)
	}
	return ok
}
