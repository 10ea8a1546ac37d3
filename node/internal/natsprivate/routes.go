package natsprivate

import (
	"net/url"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// The NATS server changes its routes only in a reload of its whole configuration. Such a reload
// rebuilds every account's imports and mappings, so requests fail meanwhile, and it cannot open the
// route port. This file therefore reaches the few methods of the server that do just the one job.

// CurrentOptions returns the options in force, which the caller must not change.
//
//go:linkname CurrentOptions github.com/nats-io/nats-server/v2/server.(*Server).getOpts
func CurrentOptions(s *server.Server) *server.Options

// ReplaceOptions sets the options without a reload.
//
//go:linkname ReplaceOptions github.com/nats-io/nats-server/v2/server.(*Server).setOpts
func ReplaceOptions(s *server.Server, opts *server.Options)

// ListenForRoutes opens the route port that the options name, and dials their routes.
//
//go:linkname ListenForRoutes github.com/nats-io/nats-server/v2/server.(*Server).startRouteAcceptLoop
func ListenForRoutes(s *server.Server)

// DialRoutes dials each route for as long as the options have it. The caller holds the server's mu.
//
//go:linkname DialRoutes github.com/nats-io/nats-server/v2/server.(*Server).solicitRoutes
func DialRoutes(s *server.Server, routes []*url.URL, pinnedAccounts []string)

// EachRoute visits the connections of all routes. The caller holds the server's mu.
//
//go:linkname EachRoute github.com/nats-io/nats-server/v2/server.(*Server).forEachRoute
func EachRoute(s *server.Server, visit func(connection unsafe.Pointer))

// CloseConnection closes a connection that EachRoute has visited.
//
//go:linkname CloseConnection github.com/nats-io/nats-server/v2/server.(*client).closeConnection
func CloseConnection(connection unsafe.Pointer, reason server.ClosedState)
