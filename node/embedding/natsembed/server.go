package natsembed

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/host/ports"
	"holdfast/internal/reserved"
	"holdfast/node/embedding/internal/permit"
	"holdfast/node/embedding/internal/sitegate"
	"holdfast/node/nats/clientguard"
	"holdfast/node/nats/natsprivate"
)

// natsReadyTimeout bounds how long the embedded server may take to listen.
const natsReadyTimeout = 10 * time.Second

// attachTimeout bounds how long the server may take to dial a link.
const attachTimeout = 10 * time.Second

// Server is the running NATS server. Its methods are safe for concurrent use.
type Server struct {
	nats  *server.Server
	log   *natsLogger
	links *Links
	gate  *sitegate.Gate // nil unless the node is a hub
	// admitsLate is true if the client port stays closed until the links are attached.
	admitsLate bool
	inForce    atomic.Pointer[InForce]
	userNames  atomic.Pointer[map[string]string]        // see included.userNames
	remotes    atomic.Pointer[[]*server.RemoteLeafOpts] // see remotesInForce; nil before the first reload
	// applied describes the files of the start or of the last reload. The keeper's lock guards it.
	applied fingerprint

	passwords *natsprivate.PasswordGuard
	guard     *clientguard.Guard
}

// Start starts the server that the links were prepared for. The caller must then call Attach,
// and Shutdown in the end.
func Start(links *Links) (*Server, error) {
	// Clients should connect only after the links are attached. Two cases do not allow that: a
	// server with routes opens the route and client ports together, and the server maps
	// certificates to users only if it listens from the start.
	hasRoutes := !links.router.Standby() || links.written.options.Cluster.Port != 0
	late := !hasRoutes && !links.options.TLSMap
	links.options.DontListen = late
	dropUnwritablePidFile(links.options, links.logger)
	links.options.MaxPayload = int32(links.maxPayload(links.included))
	srv, err := newServer(links.options)
	if err == nil {
		links.introduce(srv)
		natsprivate.NoteMaxPayloads(srv)
		for _, l := range links.all() {
			l.addCallers(srv, links.included)
		}
		err = configureAccounts(srv, links.included)
	}
	if err != nil {
		return nil, fmt.Errorf("set up the NATS server: %w", err)
	}
	log := &natsLogger{logger: links.logger.With("part", "nats"), fatal: make(chan string, 1)}
	log.verifiesHubs = links.included.uplinkAccount != "" && len(links.included.remotes) == 1
	log.inboxes.logger = links.logger
	s := &Server{nats: srv, log: log, links: links, admitsLate: late, applied: links.included.files}
	s.passwords = natsprivate.GuardPasswords(srv, permit.OwnDenials)
	s.guard = clientguard.New(srv, links.logger)
	s.followUsers(links.included)
	serveSites, err := s.openGate()
	var takeOverMQTT func(*server.Server) error
	if err == nil {
		takeOverMQTT, err = s.openDevicePort()
	}
	if err == nil {
		err = startNATS(srv, links.options, log)
	}
	if err == nil {
		err = takeOverMQTT(srv)
	}
	if err != nil {
		s.StopDevices()
		s.closeGate()
		srv.Shutdown()
		return nil, err
	}
	serveSites()
	s.guard.Start()
	if system := srv.SystemAccount(); system != nil { // the limits of accounts need the counts with the links; see leaflimit.go
		natsprivate.KeepAnswering(system, "$SYS.REQ.ACCOUNT.*.CONNS", reserved.ServerInbox)
	}
	if links.ways.leafPort || links.ways.uplinks {
		links.keeper.watchLeafLimits(srv)
	}
	return s, nil
}

// Attach waits until every link is connected, and then opens the client port if it is closed.
func (s *Server) Attach() error {
	if err := s.attachLinks(); err != nil {
		return err
	}
	if s.admitsLate {
		if err := admitClients(s.nats, s.log); err != nil {
			return err
		}
	}
	s.links.devices.Serve(s.nats)
	go s.links.router.run(s)
	if s.links.ways.leafPort {
		go s.watchRedials()
	}
	return nil
}

// attachLinks fails for an account of the file. With an operator it goes on, and retries the account.
func (s *Server) attachLinks() (err error) {
	k, w := s.links.keeper, s.links.watcher
	k.mu.Lock()
	s.noteInForce(s.links.options, s.links.written, certificateEnds(s.links.written.options))
	if k.srv = s.nats; w == nil {
		err = k.follow(k.plan)
	}
	k.mu.Unlock()
	if w != nil {
		w.start(s.links.included)
	}
	return err
}

// NATS returns the underlying server.
func (s *Server) NATS() *server.Server { return s.nats }

// Info identifies the server in JetStream's reports and advisories.
func (s *Server) Info() *server.ServerInfo {
	opts := natsprivate.CurrentOptions(s.nats)
	return &server.ServerInfo{
		Name: s.nats.Name(), Host: opts.Host, ID: s.nats.ID(), Cluster: s.nats.ClusterName(), Version: server.VERSION,
		Tags: opts.Tags, Metadata: opts.Metadata, FeatureFlags: opts.FeatureFlags,
	}
}

// MonitorBasePath returns the path prefix of the server's own HTTP monitor (http_base_path).
func (s *Server) MonitorBasePath() string { return s.links.options.HTTPBasePath }

// Shutdown stops the server after the node's JetStream has stopped.
func (s *Server) Shutdown() {
	s.closeGate()
	s.links.devices.Close()
	s.links.leave()
	natsprivate.WrapListeners(s.nats, ports.FreeOnClose)
	s.nats.Shutdown()
	s.nats.WaitForShutdown()
}

// newServer creates a server, and explains a conflict of cluster names.
func newServer(opts *server.Options) (*server.Server, error) {
	// The server allows MQTT without its own JetStream only if it is not alone. It dials the links later.
	if remotes := &opts.LeafNode.Remotes; len(*remotes) == 0 && opts.MQTT.Port != 0 {
		*remotes = []*server.RemoteLeafOpts{{}}
		if len(opts.TrustedOperators) > 0 {
			(*remotes)[0].LocalAccount = accountKey("placeholder")
		}
		defer func() { *remotes = nil }()
	}
	srv, err := server.NewServer(opts)
	if errors.Is(err, server.ErrClusterNameConfigConflict) {
		return nil, fmt.Errorf("gateway.name is %q, and must be the name of the cluster, %q", opts.Gateway.Name, opts.Cluster.Name)
	}
	return srv, err
}

// startNATS starts a server and waits until it accepts connections. With opts.DontListen, that
// excludes connections of clients.
func startNATS(srv *server.Server, opts *server.Options, log *natsLogger) error {
	srv.SetLoggerV2(log, opts.Debug, opts.Trace, false)
	if opts.DontListen && opts.Cluster.Port != 0 {
		startInStandby(srv)
	} else {
		go srv.Start()
	}
	ready := make(chan bool, 1)
	go func() { ready <- srv.ReadyForConnections(natsReadyTimeout) }()
	select {
	case message := <-log.fatal:
		return errors.New(message)
	case ok := <-ready:
		if !ok {
			return fmt.Errorf("the NATS server does not listen on %s after %s", net.JoinHostPort(opts.Host, strconv.Itoa(opts.Port)), natsReadyTimeout)
		}
	}
	return nil
}

// startInStandby starts a server that has a route port and no client port yet. Start leaves the route
// port to a goroutine that waits for the client port for ever, and Shutdown would wait for that
// goroutine. StartRouting does its work, and reports its end.
func startInStandby(srv *server.Server) {
	srv.Start()
	complete := natsprivate.Started(srv)
	select {
	case <-complete:
		srv.StartRouting(complete)
	default: // Start has logged a fatal error, before it began that goroutine
	}
}

// admitClients opens the client port of a server that was started with DontListen.
func admitClients(srv *server.Server, log *natsLogger) error {
	listening := make(chan struct{})
	go srv.AcceptLoop(listening)
	<-listening
	select {
	case message := <-log.fatal:
		return errors.New(message)
	default:
		return nil
	}
}
