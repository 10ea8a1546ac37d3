package natsprivate

import (
	"net"
	"net/url"
	_ "unsafe" // for go:linkname

	"github.com/nats-io/nats-server/v2/server"
)

// VerifiedVersion is the version of the server whose source the tests compare with this file. The linker
// joins a declaration to a private function whatever its signature has become.
const VerifiedVersion = "2.15.4"

// Verified is false if a program that embeds a node has chosen another version of the server. The functions of
// this file must not be called then. It is a constant, so such a program builds even if they are gone.
const Verified = server.VERSION == VerifiedVersion

//go:linkname solicitLeafNodeRemotes github.com/nats-io/nats-server/v2/server.(*Server).solicitLeafNodeRemotes
func solicitLeafNodeRemotes(s *server.Server, remotes []*server.RemoteLeafOpts)

// The caller holds the server's lock.
//
//go:linkname solicitRoutes github.com/nats-io/nats-server/v2/server.(*Server).solicitRoutes
func solicitRoutes(s *server.Server, routes []*url.URL, accounts []string)

// These stand for private types of the server. Only pointers to them are passed.
type (
	leafNodeCfg struct{}
	websocket   struct{}
	client      struct{}
)

//go:linkname createLeafNode github.com/nats-io/nats-server/v2/server.(*Server).createLeafNode
func createLeafNode(s *server.Server, conn net.Conn, rURL *url.URL, remote *leafNodeCfg, ws *websocket) *client
