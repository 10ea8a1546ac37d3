package tunnel

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/internal/host/printable"
	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
	"holdfast/internal/sites/tunnel/pipe"
)

const (
	// maxOpen bounds the tunnels that one member carries, and so their memory.
	maxOpen = 32
	// A tunnel counts for at least minLifetime, which bounds the rate of connections and of log lines.
	minLifetime     = time.Second
	refusalInterval = 10 * time.Second // between two refusals in the log
	dialTimeout     = 10 * time.Second
	maxRequestBytes = 1 << 10
)

var errNoClient = errors.New("the client has left the hub, or the uplink has closed")

// Uplink leads to the hub. Its methods do not block.
type Uplink interface {
	Send(subject string, message []byte) error
	// Reaches reports whether anybody subscribes to a subject.
	Reaches(subject string) bool
}

// Settings are what a reload can change.
type Settings struct {
	// Addresses has the HOST:PORT of each member's ssh server. It is empty if the tunnel is off.
	Addresses map[string]string
	// BytesPerSecond caps each direction of each tunnel, unless it is 0.
	BytesPerSecond int64
}

// Server carries the tunnels that arrive through one member's uplink. It is safe for concurrent use.
type Server struct {
	site, name string
	subjects   sitelink.Tunnel
	logger     *slog.Logger
	running    sync.WaitGroup

	mu        sync.Mutex
	settings  Settings
	open      map[string]*carried // by ID
	closed    bool
	refusedAt time.Time // of the last refusal in the log
}

// carried is an open tunnel.
type carried struct {
	*session
	stop context.CancelCauseFunc
}

// NewServer returns the server of a member of a site. It refuses every tunnel until Configure.
func NewServer(site, member string, logger *slog.Logger) *Server {
	return &Server{site: site, name: member, subjects: sitelink.TunnelOf(site), logger: logger, open: map[string]*carried{}}
}

// Subjects returns those of the messages that Receive takes.
func (s *Server) Subjects() []string {
	return []string{s.subjects.Call("*"), s.subjects.ToSite(s.name, "*")}
}

// Configure applies to new tunnels. If it turns the tunnel off, it also ends the open ones.
func (s *Server) Configure(settings Settings) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.settings = settings
	if len(settings.Addresses) == 0 {
		s.stopAll(errors.New("the site has turned the tunnel off"))
	}
}

// Close ends all tunnels, and returns when their last frames are with the uplink.
func (s *Server) Close() {
	s.mu.Lock()
	s.closed = true
	s.stopAll(s.stopping())
	s.mu.Unlock()
	s.running.Wait()
}

func (s *Server) stopping() error {
	return fmt.Errorf("member %s, which carries the tunnel, is stopping; connect again", s.name)
}

func (s *Server) stopAll(reason error) {
	for _, t := range s.open {
		t.stop(reason)
	}
}

// Receive takes a message that has come through the uplink. It neither blocks nor keeps the message.
func (s *Server) Receive(uplink Uplink, subject string, message []byte) {
	id := subject[strings.LastIndexByte(subject, '.')+1:]
	if !sitereport.IsName(id) {
		return
	}
	response := s.take(uplink, subject, id, message)
	if response != nil {
		_ = uplink.Send(s.subjects.ToHub(id), response) // the client has a timeout
	}
}

func (s *Server) take(uplink Uplink, subject, id string, message []byte) (response []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch t := s.open[id]; {
	case subject == s.subjects.Call(id):
		if !s.closed {
			response, _ = json.Marshal(offer{s.name, s.settings.BytesPerSecond}) // a string and a number always encode
		}
	case t != nil:
		t.receive(message)
	case pipe.IsAbort(message):
	case pipe.IsFrame(message):
		response = pipe.AbortFrame(fmt.Sprintf("member %s no longer has this tunnel, as after a restart; connect again", s.name))
	default:
		if err := s.accept(uplink, id, message); err != nil {
			s.logRefusal(err)
			response = pipe.AbortFrame(err.Error())
		}
	}
	return response
}

func (s *Server) logRefusal(reason error) {
	if time.Since(s.refusedAt) >= refusalInterval {
		s.refusedAt = time.Now()
		s.logger.Warn("refused a tunnel from the hub", "error", reason)
	}
}

// accept starts a tunnel, or returns why not. The caller holds the lock.
func (s *Server) accept(uplink Uplink, id string, message []byte) error {
	var r request
	wellFormed := len(message) <= maxRequestBytes && json.Unmarshal(message, &r) == nil
	address := s.settings.Addresses[r.Member]
	switch {
	case s.closed:
		return s.stopping()
	case len(s.settings.Addresses) == 0:
		return errors.New("the tunnel is off; add a [tunnel] table to the site's site.toml, and deploy that once without --via")
	case !wellFormed:
		return errors.New("the request is malformed; use `holdfast tunnel`")
	case address == "":
		return fmt.Errorf("the site has no member %q; name one of %s", printable.Line(r.Member, pipe.MaxTextBytes), strings.Join(slices.Sorted(maps.Keys(s.settings.Addresses)), ", "))
	case len(s.open) >= maxOpen:
		return fmt.Errorf("member %s carries %d tunnels already; close one, or try again later", s.name, maxOpen)
	}
	ctx, stop := context.WithCancelCause(context.Background())
	t := &carried{newSession(s.settings.BytesPerSecond), stop}
	s.open[id] = t
	s.running.Go(func() {
		defer stop(nil)
		logger := s.logger.With("tunnel", id, "claimed_user", printable.Line(r.User, pipe.MaxTextBytes), "member", r.Member)
		logger.Info("opening a tunnel from the hub", "address", address)
		reason := "both ends have closed it"
		if err := t.carry(ctx, address, uplink, s.subjects.ToHub(id)); err != nil {
			reason = err.Error()
		}
		sent, received := t.bytes()
		took := time.Since(t.began)
		logger.Info("closed a tunnel from the hub", "bytes_in", received, "bytes_out", sent, "took", took.Round(time.Millisecond), "reason", reason)
		time.AfterFunc(minLifetime-took, func() { s.forget(id) })
	})
	return nil
}

func (s *Server) forget(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, id)
}

func (t *carried) carry(ctx context.Context, address string, uplink Uplink, subject string) error {
	send := func(frame []byte) error {
		if !uplink.Reaches(subject) {
			return errNoClient
		}
		return uplink.Send(subject, frame)
	}
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		err = fmt.Errorf("%w; check that the member runs sshd on that port, or set tunnel.ssh_port", err)
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		_ = send(pipe.AbortFrame(err.Error())) // the client has a timeout
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { t.abort(context.Cause(ctx)) })()
	return t.run(conn.(*net.TCPConn), send)
}
