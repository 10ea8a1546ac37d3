package monitor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"sync"

	"holdfast/internal/host/container"
	"holdfast/node/status/internal/peeruid"
)

// connKey is the context key of the connection that a request arrived on.
type connKey struct{}

// ownerKey is the context key of a func() error, which is checkOwner for that connection.
type ownerKey struct{}

// withConn is the ConnContext of an HTTP server whose handlers use operatorOnly or IsOperator.
func withConn(ctx context.Context, conn net.Conn) context.Context {
	ctx = context.WithValue(ctx, connKey{}, conn)
	return context.WithValue(ctx, ownerKey{}, sync.OnceValue(func() error { return checkOwner(ctx) }))
}

// IsOperator reports whether the sender of a request may use the operator's commands, and so may see all details.
// The kernel is asked once for each connection, because that is slow on a busy machine, and the status page asks every second.
func IsOperator(r *http.Request) bool {
	checkOwner, known := r.Context().Value(ownerKey{}).(func() error)
	return known && isLocal(r) && !fromWebPage(r) && checkOwner() == nil
}

// operatorOnly lets a request through only if a process of root or of the node's own
// account sent it from this machine. Both can already read and remove the store.
func operatorOnly(next http.HandlerFunc) http.HandlerFunc {
	return fromThisMachine(func(w http.ResponseWriter, r *http.Request) {
		if err := checkOwner(r.Context()); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		next(w, r)
	})
}

// checkOwner returns nil if an operator owns the other end of the local connection in ctx.
func checkOwner(ctx context.Context) error {
	conn, ok := ctx.Value(connKey{}).(*net.TCPConn)
	if !ok {
		return errors.New("the request did not arrive on a TCP connection")
	}
	// The forwarder of a rootless runtime's published port connects from the container's own network namespace, as root or as
	// the node's account. Only its process is outside.
	if container.IsInside() && !peeruid.IsVisible(conn) {
		return errors.New("allowed only inside the node's container; use `podman exec` or `docker exec`, without --user")
	}
	if err := checkAccount(conn); err != nil {
		return fmt.Errorf("only root and the node's own account (uid %d) may do this; %w", os.Geteuid(), err)
	}
	return nil
}

// checkAccount returns nil for a connection of root or of the node's own account, and
// otherwise an error that names the remedy.
func checkAccount(conn *net.TCPConn) error {
	const useSudo = "run the command again with sudo"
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

// fromThisMachine lets a request through only if a program on this machine has sent it, and no web page.
func fromThisMachine(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !isLocal(r) || fromWebPage(r) {
			http.Error(w, "allowed only from this machine, addressed by IP or as localhost, and not from a web page", http.StatusForbidden)
			return
		}
		next(w, r)
	}
}

// isLocal reports whether a request comes from a loopback address, or from the address that it was
// sent to. The kernel drops outside packets that claim one of its own addresses as their source.
func isLocal(r *http.Request) bool {
	from, known := ipOf(r.RemoteAddr)
	local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if !known || !ok || from.IsLoopback() {
		return known && from.IsLoopback()
	}
	to, known := ipOf(local.String())
	return known && from == to
}

// fromWebPage reports whether a web page in a local browser may have caused the request. A
// browser sends an Origin header with a page's POST. It also sends the page's host name in Host,
// even if that name resolves to this machine.
func fromWebPage(r *http.Request) bool {
	name := (&url.URL{Host: r.Host}).Hostname()
	_, err := netip.ParseAddr(name)
	return r.Header.Get("Origin") != "" || err != nil && name != "localhost"
}

// ipOf returns the IP address in a HOST:PORT.
func ipOf(address string) (netip.Addr, bool) {
	both, err := netip.ParseAddrPort(address)
	return both.Addr().Unmap(), err == nil
}
