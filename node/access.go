package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"

	"holdfast/node/internal/peeruid"
)

// connKey is the context key of the connection that a request arrived on.
type connKey struct{}

// withConn is the ConnContext of an HTTP server whose handlers use operatorOnly.
func withConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// operatorOnly lets a request through only if a process of root or of the node's own
// account sent it from this machine. Both can already read and remove the store.
func operatorOnly(next http.HandlerFunc) http.HandlerFunc {
	return fromThisMachine(func(w http.ResponseWriter, r *http.Request) {
		if err := checkAccount(r); err != nil {
			http.Error(w, fmt.Sprintf("only root and the node's own account (uid %d) may do this; %v", os.Geteuid(), err), http.StatusForbidden)
			return
		}
		next(w, r)
	})
}

// checkAccount returns nil for a request of root or of the node's own account, and
// otherwise an error that names the remedy.
func checkAccount(r *http.Request) error {
	const useSudo = "run the command again with sudo"
	conn, ok := r.Context().Value(connKey{}).(*net.TCPConn)
	if !ok {
		return errors.New("the request did not arrive on a TCP connection")
	}
	switch uid, err := peeruid.Of(conn); {
	case errors.Is(err, peeruid.ErrUnmapped):
		return errors.New("the request came from another account: " + useSudo)
	case err != nil:
		return fmt.Errorf("the sender's account is unknown (%w): connect directly, from the node's own network namespace, and keep the connection open until the response arrives", err)
	case uid != 0 && int(uid) != os.Geteuid():
		return fmt.Errorf("the request came from uid %d: %s", uid, useSudo)
	}
	return nil
}
