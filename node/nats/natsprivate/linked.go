package natsprivate

import (
	"net"
	"net/http"
	"net/url"
	"time"
	_ "unsafe" // for go:linkname

	"github.com/nats-io/nats-server/v2/server"
)

// VerifiedVersion is the version of the server whose source the tests compare with this file. The linker
// joins a declaration to a private function whatever its signature has become, so Check refuses any other version.
const VerifiedVersion = "2.15.4"

//go:linkname solicitLeafNodeRemotes github.com/nats-io/nats-server/v2/server.(*Server).solicitLeafNodeRemotes
func solicitLeafNodeRemotes(s *server.Server, remotes []*server.RemoteLeafOpts)

// The caller holds the server's lock.
//
//go:linkname solicitRoutes github.com/nats-io/nats-server/v2/server.(*Server).solicitRoutes
func solicitRoutes(s *server.Server, routes []*url.URL, accounts []string)

// These stand for private types of the server. Only pointers to them are passed.
type (
	leafNodeCfg  struct{}
	websocket    struct{}
	client       struct{}
	subscription struct{}
)

//go:linkname createLeafNode github.com/nats-io/nats-server/v2/server.(*Server).createLeafNode
func createLeafNode(s *server.Server, conn net.Conn, rURL *url.URL, remote *leafNodeCfg, ws *websocket) *client

// These repeat private types of the server.
type (
	msgHandler      func(sub *subscription, client *client, acc *server.Account, subject, reply string, rmsg []byte)
	wsUpgradeResult struct {
		conn net.Conn
		ws   *websocket
		//lint:ignore U1000 the server writes this field
		kind int
	}
)

//go:linkname processClientOrLeafAuthentication github.com/nats-io/nats-server/v2/server.(*Server).processClientOrLeafAuthentication
func processClientOrLeafAuthentication(s *server.Server, c *client, opts *server.Options, isReload bool) (authorized bool)

// The caller holds the server's lock.
//
//go:linkname buildNkeysAndUsersFromOptions github.com/nats-io/nats-server/v2/server.(*Server).buildNkeysAndUsersFromOptions
func buildNkeysAndUsersFromOptions(s *server.Server, nko []*server.NkeyUser, uo []*server.User) (map[string]*server.NkeyUser, map[string]*server.User)

// The rest serves MQTT devices.

//go:linkname wsUpgrade github.com/nats-io/nats-server/v2/server.(*Server).wsUpgrade
func wsUpgrade(s *server.Server, w http.ResponseWriter, r *http.Request) (*wsUpgradeResult, error)

//go:linkname initClient github.com/nats-io/nats-server/v2/server.(*client).initClient
func initClient(c *client)

//go:linkname isClientAuthorized github.com/nats-io/nats-server/v2/server.(*Server).isClientAuthorized
func isClientAuthorized(s *server.Server, c *client) bool

//go:linkname authViolation github.com/nats-io/nats-server/v2/server.(*client).authViolation
func authViolation(c *client)

//go:linkname closeConnection github.com/nats-io/nats-server/v2/server.(*client).closeConnection
func closeConnection(c *client, reason server.ClosedState)

// The caller holds the client's lock.
//
//go:linkname pubAllowedFullCheck github.com/nats-io/nats-server/v2/server.(*client).pubAllowedFullCheck
func pubAllowedFullCheck(c *client, subject string, fullCheck, hasLock bool) bool

// The caller holds the client's lock.
//
//go:linkname canSubscribeInternal github.com/nats-io/nats-server/v2/server.(*client).canSubscribeInternal
func canSubscribeInternal(c *client, subject string, filter bool, optQueue ...string) bool

//go:linkname selectMappedSubject github.com/nats-io/nats-server/v2/server.(*Account).selectMappedSubject
func selectMappedSubject(a *server.Account, dest string) (string, bool)

//go:linkname processInboundClientMsg github.com/nats-io/nats-server/v2/server.(*client).processInboundClientMsg
func processInboundClientMsg(c *client, msg []byte) (bool, bool)

//go:linkname flushClients github.com/nats-io/nats-server/v2/server.(*client).flushClients
func flushClients(c *client, budget time.Duration) time.Time

//go:linkname processSub github.com/nats-io/nats-server/v2/server.(*client).processSub
func processSub(c *client, subject, queue, bsid []byte, cb msgHandler, noForward bool) (*subscription, error)

//go:linkname processUnsub github.com/nats-io/nats-server/v2/server.(*client).processUnsub
func processUnsub(c *client, arg []byte) error
