package bus

import (
	"fmt"
	"math"
	"reflect"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// MaxPayload is the largest max_payload that the server may have. It is also its default
// max_pending, above which it takes no max_payload.
const MaxPayload = 64 << 20

// maxOutboundPayload is the most that header and payload of one message to the
// server may have together: an answer that carries a message of MaxPayload, in
// base64, and then some.
const maxOutboundPayload = 96 << 20

// unlimit lifts the limits of clients from one of the server's leaf connections:
// max_payload and max_subscriptions, those of the server and those of the account.
//
// What a stream holds may be as large as max_payload, and an answer that carries
// it is larger: by the headers that describe the message, or by base64. The
// NATS server answers such requests through clients inside of it that have no
// limit, and receivers take it, because max_payload binds only those who
// publish. The same clients have the subscriptions of all streams. A leaf is bound
// by both, and no method of the server changes that. The numbers themselves may be
// stored as long as the link has sent neither a message nor a subscription.
func unlimit(client any) error {
	for _, name := range []string{"mpay", "msubs"} {
		limit, err := limitOf(client, name)
		if err != nil {
			return err
		}
		atomic.StoreInt32(limit, noLimit)
	}
	return nil
}

// MakeRoom lets an account have a link on each of so many servers, on top of what its
// configuration allows. A server counts the leaf nodes of all servers, and among the
// connections its own leaf nodes. Call it before the server starts.
//
// Deprecated: a reload or a new JWT undoes it, and an attached link takes none of max_connections.
func MakeRoom(account *server.Account, servers int) error {
	for name, links := range map[string]int{"mconns": 1, "mleafs": servers} {
		limit, err := limitOf(account, name)
		if err != nil {
			return err
		}
		if *limit != noLimit {
			*limit = int32(min(int64(*limit)+int64(links), math.MaxInt32))
		}
	}
	return nil
}

// noLimit is how the server writes that there is none.
const noLimit = -1

// limitOf is a limit that the server keeps in a connection or an account, and has no
// method for.
func limitOf(holder any, name string) (*int32, error) {
	value := reflect.ValueOf(holder)
	if value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	var field reflect.Value
	if value.Kind() == reflect.Struct {
		field = value.FieldByName(name)
	}
	if !field.IsValid() || field.Kind() != reflect.Int32 || !field.CanAddr() {
		return nil, fmt.Errorf("cannot read the limits of NATS server %s; this server version is not supported", server.VERSION)
	}
	return (*int32)(unsafe.Pointer(field.UnsafeAddr())), nil
}
