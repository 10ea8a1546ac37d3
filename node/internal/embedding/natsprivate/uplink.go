package natsprivate

import (
	"bytes"
	"errors"
	"reflect"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// A client cannot tell whether a message has come from a hub or from another client. The server's own subscriptions can.

var errUnverified = errors.New("this program was built with an untested version of the NATS server")

// SubscribeToRemote subscribes for as long as the account exists. take gets only the messages that arrive on a leaf
// connection which this server has dialled with that login. It must neither block nor keep the message, which begins
// with its header if it has one.
func SubscribeToRemote(a *server.Account, subject, login string, take func(subject string, message []byte)) error {
	if Verified {
		_, err := subscribeInternal(a, subject, func(_, sender unsafe.Pointer, _ *server.Account, subject, _ string, message []byte) {
			if dialledWith(reflect.NewAt(layout().client, sender), login) {
				take(subject, bytes.TrimSuffix(message, []byte("\r\n")))
			}
		})
		return err
	}
	return errUnverified
}

func dialledWith(connection reflect.Value, login string) bool {
	unlock := readLock(connection)
	var remote reflect.Value
	if leaf := open(connection, "leaf"); !leaf.IsNil() {
		remote = reflect.ValueOf(open(leaf, "remote").Interface())
	}
	unlock()
	if !remote.IsValid() || remote.IsNil() {
		return false
	}
	mu := field[sync.RWMutex](remote, "RWMutex")
	mu.RLock()
	defer mu.RUnlock()
	return HasLogin(*field[*server.RemoteLeafOpts](remote, "RemoteLeafOpts"), login)
}

// HasLogin reports whether a remote logs in as that user.
func HasLogin(remote *server.RemoteLeafOpts, login string) bool {
	return len(remote.URLs) > 0 && remote.URLs[0].User.Username() == login
}

// Publish queues a message of the server itself in an account. The server keeps the order, and owns the message.
func Publish(s *server.Server, a *server.Account, subject string, message []byte) error {
	if Verified {
		return sendInternalAccountMsg(s, a, subject, message)
	}
	return errUnverified
}
