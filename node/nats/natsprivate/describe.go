package natsprivate

import (
	"cmp"
	"iter"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// countedFields has the offsets that DescribeClients needs, besides those of deviceLayout.
var countedFields = sync.OnceValue(func() (f struct{ start, port, outMessages, outBytes uintptr }) {
	l := layout()
	f.start, _ = find(l.client, "start")
	f.port, _ = find(l.client, "port")
	f.outMessages, _ = find(l.client, "outMsgs")
	f.outBytes, _ = find(l.client, "outBytes")
	return f
})

// DescribeClients yields the names, the address, the start and the counts of each open NATS client on the network, as Connz
// reports them. Connz would describe each device too, and allocate a kilobyte for each connection.
func DescribeClients(s *server.Server) iter.Seq[server.ConnInfo] {
	return func(yield func(server.ConnInfo) bool) {
		var info server.ConnInfo
		for _, c := range withoutDevices(s) {
			if describeClient(c, &info) && !yield(info) {
				return
			}
		}
	}
}

// describeClient returns false for a client in this process.
func describeClient(c unsafe.Pointer, info *server.ConnInfo) bool {
	l, d, f := layout(), deviceFields(), countedFields()
	mu := at[sync.RWMutex](c, l.mu)
	mu.RLock()
	defer mu.RUnlock()
	port := *at[uint16](c, f.port)
	if *at[int](c, l.kind) != server.CLIENT || port == 0 {
		return false
	}
	opts := at[server.ClientOpts](c, l.opts)
	*info = server.ConnInfo{
		Cid: *at[uint64](c, l.number), IP: *at[string](c, d.host), Port: int(port), Start: *at[time.Time](c, f.start),
		Name: opts.Name, Lang: opts.Lang, Version: opts.Version, AuthorizedUser: cmp.Or(opts.Nkey, opts.Username),
		InMsgs: atomic.LoadInt64(at[int64](c, d.inMessages)), InBytes: atomic.LoadInt64(at[int64](c, d.inBytes)),
		OutMsgs: *at[int64](c, f.outMessages), OutBytes: *at[int64](c, f.outBytes),
	}
	switch {
	case info.AuthorizedUser != "":
	case opts.JWT != "":
		info.AuthorizedUser = *at[string](c, d.publicKey)
	case opts.Token != "":
		info.AuthorizedUser = "[REDACTED]"
	}
	if account := *at[*server.Account](c, d.account); account != nil {
		info.Account = account.Name
	}
	return true
}
