package natsembed

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"log/slog"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/mesh/transport"
	"holdfast/node/bus"
	"holdfast/node/config"
	"holdfast/node/jetstream"
	"holdfast/node/machine"
	"holdfast/node/member"
)

// Options are the node's contribution to the links and routes.
type Options struct {
	// Keys and TLS secure the routes. TLS is the operator's certificate and takes precedence.
	Keys *transport.Keyring
	TLS  *tls.Config
	// Deliver receives the client messages of the link with that index, on the link's goroutine.
	Deliver func(index int, chunk *bus.Chunk)
	// MaxUnreadBytes is bus.Options.MaxUnread for each link.
	MaxUnreadBytes int
	Logger         *slog.Logger
}

// Links connect the node to each account that has JetStream, and to the system account. Every
// account has its own link, and the link's index is the account's index in Settings.Accounts.
type Links struct {
	included *included
	attached []includedAccount
	list     []*bus.Link
	fenced   []uint64 // the highest fence that the node has handled on each link
	oneEntry bool     // hubs or gateways must reach the cluster through one member
	entry    entryChoice
	options  *server.Options // as of the start
	router   *Router
	cluster  string
	members  int // in the cluster; every member has these links
	logger   *slog.Logger

	defaultName bool // the NATS cluster has the default name, with or without a suffix; see names.go
}

// OpenLinks reads nats.include, creates the links and prepares the options of the server that
// will dial them. A link remembers subscriptions that are made before the server runs.
func OpenLinks(cfg *config.Config, opts Options) (*Links, error) {
	in, err := readIncluded(cfg.NATS.Include)
	if err != nil {
		return nil, err
	}
	if ignored := in.ignored(cfg); len(ignored) > 0 {
		opts.Logger.Info("ignoring settings in nats.include: the node's own configuration sets the listen addresses, logging, storage and cluster", "settings", ignored)
	}
	ls := &Links{included: in, attached: in.attached(), cluster: cfg.Cluster.Name, members: len(cfg.Cluster.Members), logger: opts.Logger}
	ls.router = newRouter(cfg, opts)
	if ls.members == 1 {
		// Members know each other's servers by the members' names, so a renamed server stays alone.
		ls.router.fixed = hasOwnCluster(in.options, cfg) || in.serverName != "" && in.serverName != cfg.Name
		ls.router.standby = !ls.router.fixed
	}
	ls.fenced = make([]uint64, len(ls.attached))
	if err := ls.listen(cfg, opts); err != nil {
		ls.Close()
		return nil, err
	}
	return ls, nil
}

// listen opens a link for each account and adds it to the server's options as a remote.
func (ls *Links) listen(cfg *config.Config, opts Options) (err error) {
	ways, err := readTopology(ls.included, cfg.NATS.Include, ls.cluster, !ls.router.fixed)
	if err != nil {
		return err
	}
	ls.oneEntry = ways.routes && (ways.uplinks || ways.gateways && ways.leafPort)
	var remotes []*server.RemoteLeafOpts
	for index, account := range ls.attached {
		options := ls.linkOptions(index, account.name, opts)
		if options.Local, err = ways.local(account.name, ls.included.options); err != nil {
			return err
		}
		link, err := bus.Listen(options)
		if err != nil {
			return err
		}
		ls.list = append(ls.list, link)
		remotes = append(remotes, link.Remotes()...)
	}
	if ls.options, err = natsOptions(ls.included.options, cfg, ls.router.security, remotes...); err != nil {
		return err
	}
	return canListen(ls.options)
}

// linkOptions returns the options of the link to an account.
func (ls *Links) linkOptions(index int, account string, opts Options) bus.Options {
	logger := ls.logger
	if account != server.DEFAULT_GLOBAL_ACCOUNT {
		logger = logger.With("account", account)
	}
	leafs := &ls.included.options.LeafNode // only the operator's remotes: the links are added later
	return bus.Options{
		Account:     account,
		LeafCluster: leafCluster(ls.cluster, account),
		LeafNodes:   leafs.Port != 0 || len(leafs.Remotes) > 0,
		Handler:     func(chunk *bus.Chunk) { opts.Deliver(index, chunk) },
		MaxUnread:   opts.MaxUnreadBytes,
		Refuse:      jetstream.RefuseBusy[bus.Message],
		Logger:      logger,
	}
}

// leafCluster returns the cluster name that a link presents to the server. The name is the same
// on all nodes, so a link receives nothing from another node's link. It differs between
// accounts, so messages that one account imports from another do pass between their links. The
// account name is hashed because a cluster name does not allow every character.
func leafCluster(cluster, account string) string {
	if account == server.DEFAULT_GLOBAL_ACCOUNT {
		return "holdfast-" + cluster
	}
	sum := sha256.Sum256([]byte(account))
	return fmt.Sprintf("holdfast-%s-%x", cluster, sum[:8])
}

// Settings are the parts of the NATS configuration that the node's JetStream must follow.
type Settings struct {
	Accounts   []member.Account // each with its link
	Domain     string
	MaxPayload int // bytes
	Batches    jetstream.BatchLimits
	Strict     bool // API requests with unknown fields are refused
}

// Settings returns the settings for the member that uses these links.
func (ls *Links) Settings() Settings {
	return Settings{
		Accounts: ls.accounts(), Domain: ls.included.domain, MaxPayload: ls.maxPayload(),
		Batches: ls.included.batchLimits(), Strict: !ls.included.options.NoJetStreamStrict,
	}
}

// accounts describes the linked accounts to the member, which runs a front end for each.
func (ls *Links) accounts() []member.Account {
	accounts := make([]member.Account, len(ls.attached))
	for index, a := range ls.attached {
		name := a.name
		if name == server.DEFAULT_GLOBAL_ACCOUNT {
			name = machine.DefaultAccount
		}
		accounts[index] = member.Account{Name: name, Group: leafCluster(ls.cluster, a.name), System: a.system, Imports: a.services, Bus: ls.list[index],
			Limits: ls.included.machineLimits(a), Allowed: ls.included.accountLimits(a),
			ScopedReplies: ls.included.options.FeatureFlags[server.FeatureFlagJsAckFormatV2]}
	}
	return accounts
}

// maxPayload returns the size limit of a client's message in bytes.
func (ls *Links) maxPayload() int {
	if ls.options.MaxPayload == 0 {
		return server.MAX_PAYLOAD_SIZE
	}
	return int(ls.options.MaxPayload)
}

// Router returns the router of the server that dials these links.
func (ls *Links) Router() *Router { return ls.router }

// Flush sends the buffered output of every link.
func (ls *Links) Flush() {
	for _, link := range ls.list {
		link.Flush()
	}
}

// Fence requests a fence on every link. Once a link has passed its fence, the server has
// delivered everything that it sent before it saw the request.
func (ls *Links) Fence() []uint64 {
	fences := make([]uint64, len(ls.list))
	for index, link := range ls.list {
		fences[index] = link.Fence()
		link.Flush()
	}
	return fences
}

// NoteFence records that the node has handled a chunk with that fence from the link with that index.
func (ls *Links) NoteFence(index int, fence uint64) { ls.fenced[index] = max(ls.fenced[index], fence) }

// Passed reports whether every link has passed the fence that Fence returned for it.
func (ls *Links) Passed(fences []uint64) bool {
	for index, fence := range fences {
		if ls.fenced[index] < fence {
			return false
		}
	}
	return true
}

// leave prepares the links for the shutdown of the server.
func (ls *Links) leave() {
	for _, link := range ls.list {
		link.Leave()
	}
}

// Close closes the links. If a server was started, shut it down first.
func (ls *Links) Close() {
	ls.router.stop()
	for _, link := range ls.list {
		link.Close()
	}
}
