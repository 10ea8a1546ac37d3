package natsembed

import (
	"fmt"
	"net/url"
	"reflect"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// The NATS server changes its routes only in a reload of its whole configuration. Such a reload
// rebuilds every account's imports and mappings, so requests fail meanwhile, and it cannot open the
// route port. This file therefore reaches the few methods of the server that do just the one job.
// The compiler does not check these declarations; TestServerInternalsAreAsDeclared does.

//go:linkname currentOptions github.com/nats-io/nats-server/v2/server.(*Server).getOpts
func currentOptions(s *server.Server) *server.Options

//go:linkname replaceOptions github.com/nats-io/nats-server/v2/server.(*Server).setOpts
func replaceOptions(s *server.Server, opts *server.Options)

// listenForRoutes opens the route port that the options name, and dials their routes.
//
//go:linkname listenForRoutes github.com/nats-io/nats-server/v2/server.(*Server).startRouteAcceptLoop
func listenForRoutes(s *server.Server)

// dialRoutes dials each route for as long as the options have it. The caller holds the server's mu.
//
//go:linkname dialRoutes github.com/nats-io/nats-server/v2/server.(*Server).solicitRoutes
func dialRoutes(s *server.Server, routes []*url.URL, pinnedAccounts []string)

// eachRoute visits the connections of all routes. The caller holds the server's mu.
//
//go:linkname eachRoute github.com/nats-io/nats-server/v2/server.(*Server).forEachRoute
func eachRoute(s *server.Server, visit func(connection unsafe.Pointer))

//go:linkname closeConnection github.com/nats-io/nats-server/v2/server.(*client).closeConnection
func closeConnection(connection unsafe.Pointer, reason server.ClosedState)

// serverField returns a field of the server that has no method.
func serverField[T any](s *server.Server, name string) *T {
	field := reflect.ValueOf(s).Elem().FieldByName(name)
	if !field.IsValid() || field.Type() != reflect.TypeFor[T]() {
		panic(fmt.Sprintf("natsembed: NATS server %s has no field %s of type %s", server.VERSION, name, reflect.TypeFor[T]()))
	}
	return (*T)(unsafe.Pointer(field.UnsafeAddr()))
}
