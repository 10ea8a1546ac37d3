package bus

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	importedReply = "_R_." // begins the reply subject of a request that passed a service import
	maxImportHops = 32     // the server follows no longer chain
)

// nameRequester makes sure that a pull request that came through service imports names the account
// and the inbox of its client, in the header Nats-Request-Info. The server does so after one import.
// After a chain of imports only its table of pending responses has them, and only on this server.
func nameRequester(account *server.Account, m *Message) {
	if !bytes.HasPrefix(m.Reply, []byte(importedReply)) || !isPull(m) {
		return
	}
	_, info, _ := bytes.Cut(m.Header, []byte("\r\n"+server.ClientInfoHdr+": "))
	info, _, _ = bytes.Cut(info, []byte("\r\n"))
	if len(info) == 0 || bytes.Contains(info, []byte(`"reply":`)) {
		return
	}
	var client server.ClientInfo
	if json.Unmarshal(info, &client) != nil {
		return
	}
	client.Reply = string(m.Reply)
	for hop := 0; strings.HasPrefix(client.Reply, importedReply); hop++ {
		if account, client.Reply = pendingResponse(account, client.Reply); account == nil || hop == maxImportHops {
			return // the chain began on another server
		}
	}
	client.Account = account.Name
	if named, err := json.Marshal(client); err == nil {
		m.Header = bytes.Replace(m.Header, info, named, 1)
	}
}

func isPull(m *Message) bool {
	return bytes.HasPrefix(m.Subject, []byte("$JS.API.CONSUMER.MSG.NEXT.")) ||
		bytes.HasPrefix(m.Subject, []byte("$JS.ACK.")) && bytes.HasPrefix(m.Payload, server.AckNext)
}

// pendingResponse returns the account and the subject to which the server passes a response, or nil.
// Server.Accountz reports the same, but copies the whole table, which grows with every request.
func pendingResponse(account *server.Account, reply string) (*server.Account, string) {
	fields := reflect.ValueOf(account).Elem()
	lock, responses := fields.FieldByName("mu"), field(fields.FieldByName("exports"), "responses")
	if !lock.IsValid() || lock.Type() != reflect.TypeFor[sync.RWMutex]() ||
		responses.Kind() != reflect.Map || responses.Type().Key() != reflect.TypeFor[string]() {
		return nil, ""
	}
	mu := (*sync.RWMutex)(unsafe.Pointer(lock.UnsafeAddr()))
	mu.RLock()
	defer mu.RUnlock()
	response := responses.MapIndex(reflect.ValueOf(reply))
	next, to := field(response, "acc"), field(response, "to")
	if !next.IsValid() || next.Type() != reflect.TypeFor[*server.Account]() || to.Kind() != reflect.String {
		return nil, ""
	}
	return (*server.Account)(next.UnsafePointer()), to.String()
}

// field returns a field of a struct or of a pointer to one, or the zero Value.
func field(holder reflect.Value, name string) reflect.Value {
	if holder = reflect.Indirect(holder); holder.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	return holder.FieldByName(name)
}
