package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
	_ "time/tzdata" // for schedules: the system may have none

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/mesh/transport"
	"holdfast/node/config"
	"holdfast/node/jetstream"
	"holdfast/node/member"
	"holdfast/wal"
)

// ErrRefused is wrapped by the error of a node that must not run: another live
// process has its name or its store, or its members disagree about who they
// are. A restart does not help, a person has to look.
var ErrRefused = errors.New("refused")

// attachTimeout bounds how long the embedded server may take to dial us.
const attachTimeout = 10 * time.Second

// Node is one running member. Start makes one, Stop or its own end (Done) ends it.
type Node struct {
	config      *config.Config
	logger      *slog.Logger
	secret      []byte
	certificate *certificate // nil: the secret's
	meshTLS     *tls.Config  // made of it

	dir     *wal.Dir
	links   links
	server  *server.Server
	listens bool // the server lets clients in; owned by the loop
	monitor *http.Server
	mail    *mailbox
	notify  *notifier

	// presence is what a hello says; written by the loop.
	presence atomic.Pointer[transport.Presence]
	// snapshot is what the monitor shows; written by the loop.
	snapshot atomic.Pointer[Status]
	// starting is what the monitor shows before there is one.
	starting atomic.Pointer[string]
	opened   opening // the check of the store that is or was opened last

	history history // owned by the loop, as all that status reads
	keptUp  bool    // the member has kept up once; owned by the loop

	environment *environment
	member      *member.Member         // owned by the loop
	chunks      []arrived              // not handled yet
	fenced      []uint64               // the highest fence that each link has answered
	refusals    map[string]lastRefusal // by the other member; owned by the loop
	started     time.Time
	uptime      uptime // used by the loop
	done        chan struct{}
	err         error // valid once done is closed

	monitorAddress net.Addr
}

// Start starts a node and returns once it takes connections. It does not wait
// for the cluster: Status tells when it serves.
func Start(cfg *config.Config, logger *slog.Logger) (*Node, error) {
	n := &Node{config: cfg, logger: logger, mail: newMailbox(), notify: newNotifier(logger), done: make(chan struct{}), started: time.Now(), uptime: newUptime(),
		refusals: map[string]lastRefusal{}}
	if err := n.open(); err != nil {
		n.release()
		return nil, advised(refusal(err), cfg.Name)
	}
	identity, mesh := n.member.Identity(), n.environment.era.transport.Addr() // before the loop owns them
	go n.run()
	if n.certificate != nil {
		go n.certificate.watch(n.done)
	}
	n.awaitLead()
	if err := n.startServer(); err != nil {
		n.Kill()
		return nil, cmp.Or(n.err, refusal(err)) // if the node has ended by itself, that is why
	}
	logger.Info("started", "member", cfg.Name, "cluster", cfg.Cluster.Name, "store", identity.Store, "lineage", identity.Lineage,
		"clients", n.server.Addr(), "monitor", n.monitorAddress, "mesh", mesh, "folder", cfg.Store)
	return n, nil
}

// refusal marks an error that another start of the same program would only meet
// again.
func refusal(err error) error {
	if errors.Is(err, wal.ErrForeign) || errors.Is(err, wal.ErrUnknownFormat) || errors.Is(err, member.ErrUnreadable) {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	return err
}

// advised adds what is most likely wrong to an error of the system that does not say it.
func advised(err error, name string) error {
	switch {
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%w: this machine does not have that address; is this really member %s (`name` in the configuration)?", err, name)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: the kernel makes a disk with errors read-only, see its log; and as a service, holdfast may write below /var/lib/holdfast only: mount the disk there, or name the folder in ReadWritePaths= with `systemctl edit holdfast`", err)
	case errors.Is(err, wal.ErrDiskFull):
		return fmt.Errorf("%w: the store needs some room to start: make some on its disk (while the node is stopped, the files in the store's folder quarantine/ may be moved elsewhere by hand), or, if that is set, raise `store_limit_mb` above the size of the store", err)
	}
	return err
}

// open takes what the node needs, in the order in which a refusal is cheapest.
func (n *Node) open() (err error) {
	cfg := n.config
	if n.secret, err = cfg.Secret(); err != nil {
		return err
	}
	if n.certificate, err = loadCertificate(cfg, n.logger); err != nil {
		return err
	}
	if n.certificate != nil {
		n.meshTLS = n.certificate.tls()
	}
	if n.dir, err = wal.OpenDir(cfg.Store, wal.Owner{Cluster: cfg.Cluster.Name, Member: cfg.Name}, wal.Options{MaxBytes: int64(cfg.StoreLimitMB) << 20, Opening: n.opening}); err != nil {
		return err
	}
	if err = n.listenMonitor(); err != nil {
		return err
	}
	if err = n.prepareServer(); err != nil {
		return err
	}
	if err = n.openMember(); err != nil {
		return err
	}
	n.publishStatus()
	return nil
}

func (n *Node) openMember() (err error) {
	n.environment = &environment{node: n}
	memory := usableMemory()
	n.member, err = member.Open(member.Options{
		Name: n.config.Name, Cluster: n.config.Cluster.Name, Members: n.memberNames(), Routes: n.routesAddresses(), Continue: n.config.ContinueWhenLost(),
		QuarantineStores: n.config.Quarantine.Stores, QuarantineBytes: int64(n.config.Quarantine.MB) << 20,
		ScrubBytesPerSecond: n.config.ScrubMBPerSecond << 20,
		Dir:                 n.dir, Environment: n.environment, Accounts: n.links.accounts(n.config.Cluster.Name), Domain: n.links.included.domain, MaxPayload: n.links.maxPayload(), MaxQueued: jetstream.MaxQueuedWithin(memory), Batches: n.links.included.batchLimits(), Zone: time.LoadLocation, Server: n.serverInfo, Inspect: n.inspectServer, Storage: n.storage(),
		Memory: watchMemory(n.config.StoreInMemory()), TailBytes: bufferBytes(32<<20, memory), FeedBytes: bufferBytes(16<<20, memory),
		Now: func() int64 { return time.Now().UnixNano() }, Elapsed: n.uptime.elapsed,
		Random: randomNumber, Restoring: n.notify.restoring, Alive: n.reading, Logger: n.logger,
	})
	return err
}

// run is the loop: it owns the member and everything in it.
func (n *Node) run() {
	defer close(n.done)
	ticker := time.NewTicker(member.TickInterval)
	defer ticker.Stop()
	alarm := time.NewTimer(0)
	defer alarm.Stop()
	look := startLookout()
	defer look.stop()
	var m mail
	for ended := false; !ended; {
		m.reset()
		var ticked bool
		select {
		case <-n.mail.ready:
		case <-ticker.C:
			ticked = true
		case <-alarm.C:
		}
		n.mail.take(&m)
		n.handle(&m)
		look.turn(ticked)
		if ticked {
			n.uptime.look()
			n.member.Tick()
		}
		n.member.Settle()
		n.links.flush()
		if wait, ok := n.member.Wake(); ok {
			alarm.Reset(wait)
		}
		if ticked {
			n.publishStatus()
			n.notify.alive()
		}
		ended, n.err = n.member.Ended()
		n.err = refusal(n.err)
	}
	n.notify.stopping()
	n.publishEnd()
	time.Sleep(lastWords)
	if err := n.member.Close(); err != nil && n.err == nil {
		n.err = err
	}
	n.release()
}

// handle hands what arrived to the member.
func (n *Node) handle(m *mail) {
	for _, call := range m.calls {
		call()
	}
	for _, w := range m.written {
		if w.era == n.environment.era {
			n.member.Written(w.id, w.err)
		}
	}
	for i := range m.frames {
		f := &m.frames[i]
		switch {
		case f.era != n.environment.era:
		case f.link == nil:
			n.member.Frame(f.from, f.kind, f.body)
		case f.link.hello != nil:
			n.member.Linked(f.from, f.link.hello.Status)
		default:
			n.member.Unlinked(f.from, f.link.cause)
		}
	}
	n.chunks = append(n.chunks, m.chunks...)
	n.handleChunks()
}

// chunksSlice is for how long messages of clients are handled at a stretch. Some cost more
// than others, and the rest of the cluster does not wait for them.
const chunksSlice = 10 * time.Millisecond

// handleChunks hands messages of clients to the member. What it does not get to is for the
// next turn of the loop.
func (n *Node) handleChunks() {
	done := 0
	for begin := time.Now(); done < len(n.chunks) && time.Since(begin) < chunksSlice; done++ {
		arrived := n.chunks[done]
		for i := range arrived.Messages {
			n.member.Handle(arrived.place, (*jetstream.Message)(&arrived.Messages[i]))
		}
		n.fenced[arrived.place] = max(n.fenced[arrived.place], arrived.Fence)
		arrived.Release()
	}
	n.chunks = slices.Delete(n.chunks, 0, done)
	if len(n.chunks) > 0 {
		n.mail.update(func(*mail) {}) // wakes the loop
	}
}

// call runs f on the loop and waits for it.
func (n *Node) call(f func()) error { return n.callWithin(context.Background(), f) }

// callWithin does the same and waits no longer than ctx lasts: f may run later then.
func (n *Node) callWithin(ctx context.Context, f func()) error {
	ran := make(chan struct{})
	n.mail.call(func() {
		f()
		close(ran)
	})
	select {
	case <-ran:
		return nil
	case <-n.done:
		return errors.New("the node has ended")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Done is closed once the node has ended; Err then says why.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err is why the node ended; nil after Stop.
func (n *Node) Err() error {
	<-n.done
	return n.err
}

// release frees what Start took, in the opposite order.
func (n *Node) release() {
	if n.monitor != nil {
		n.monitor.Close()
	}
	if n.server != nil {
		n.links.leave()
		shutDown(n.server, n.links.options.MQTT.Port != 0)
	}
	n.links.close()
	if n.dir != nil {
		n.dir.Close()
	}
}

// lastRefusal is why a member is not linked, when the two do not accept each other.
type lastRefusal struct {
	cause *transport.RefusedError
	at    time.Time
}

// refusalLasts is how long a refusal tells how things are: both try again all the time.
const refusalLasts = 10 * time.Second

// refused is told of every refused hello. One that says that this very process
// must not run ends the node.
func (n *Node) refused(during *era, refusal *transport.RefusedError) {
	n.mail.call(func() {
		if n.environment.era != during {
			return // it was about the store of an earlier life
		}
		n.refusals[refusal.Peer] = lastRefusal{refusal, time.Now()}
		n.member.Outsider([]byte(refusal.Status))
		n.member.Refused(cmp.Or(refusal.Peer, refusal.Member)) // who was taken out of the member list is no peer
		if refusal.Member != n.config.Name {
			return
		}
		switch refusal.Reason {
		case transport.ReasonDuplicate:
			if refusal.By != n.config.Name { // a namesake knows no better whose the name is, a third member does
				n.member.Stop(fmt.Errorf("%w: %w", ErrRefused, refusal))
			}
		case transport.ReasonRegressed:
			n.member.Regressed(refusal)
		}
	})
}

func (n *Node) memberNames() []string {
	names := make([]string, len(n.config.Cluster.Members))
	for i, member := range n.config.Cluster.Members {
		names[i] = member.Name
	}
	return names
}

func (n *Node) routesAddresses() map[string]string {
	addresses := make(map[string]string)
	for _, member := range n.config.Cluster.Members {
		addresses[member.Name] = member.Routes
	}
	return addresses
}

func (n *Node) meshMembers() []transport.Member {
	members := make([]transport.Member, len(n.config.Cluster.Members))
	for i, member := range n.config.Cluster.Members {
		members[i] = transport.Member{Name: member.Name, Address: member.Mesh}
	}
	return members
}

// randomNumber draws 64 bits from the operating system.
func randomNumber() uint64 {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		fmt.Fprintln(os.Stderr, "holdfast: no randomness:", err)
		os.Exit(1)
	}
	return binary.LittleEndian.Uint64(b[:])
}
