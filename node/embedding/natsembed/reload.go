package natsembed

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
	"holdfast/node/member"
	"holdfast/node/nats/natsprivate"
)

// reachTimeout bounds how long a reload waits for the leader to serve a new account through this node.
const reachTimeout = time.Second

// Reload is a new nats.include that the server has accepted, but not applied.
type Reload struct {
	server *Server
	path   string
	next   plan
	leafs  leafChange
	// Pending names the changed settings that need a restart. Apply leaves them as they are.
	Pending []string
}

// PrepareReload reads nats.include and the users and the certificate of a new configuration, and changes nothing.
// It fails if they have an error, or if
// the accounts and users depend on a setting that needs a restart. It must not be called on the loop.
func (s *Server) PrepareReload(cfg *config.Config) (*Reload, error) {
	path := cfg.NATS.Include
	in, err := readConfigured(cfg, false)
	if err != nil {
		return nil, err
	}
	first := s.links.written
	if key := entangledChange(first, in, natsprivate.CurrentOptions(s.nats)); key != "" {
		return nil, fmt.Errorf("nats.include %s: a change of %s needs a restart of this node, and the users and accounts depend on it; restart the node, or undo that change and reload again", path, key)
	}
	leafs := planLeafChange(first, in, s.remotesInForce())
	r := &Reload{server: s, path: path, leafs: leafs, Pending: pendingChanges(first, in, leafs)}
	in.disabled, in.domain = first.disabled, first.domain
	if lacksGate(first, in) {
		in.removeSiteUsers()
	}
	r.next = in.planOfFile(s.links.ways)
	r.locked(func() { err = s.nats.CheckReloadOptions(r.options(natsprivate.CurrentOptions(s.nats))) })
	if err != nil {
		return nil, fmt.Errorf("nats.include %s: %w", path, err)
	}
	return r, nil
}

// locked runs change while neither the router nor a new JWT changes the server.
func (r *Reload) locked(change func()) {
	k := r.server.links.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	change()
}

// ApplyIfChanged is Apply if the server's files have changed. A reload disturbs the server's clients even if its
// options stay the same.
func (r *Reload) ApplyIfChanged() error {
	var changed bool
	if r.locked(func() { changed = r.server.applied != r.next.files }); changed {
		return r.Apply()
	}
	// The operator may have copied JWTs into the resolver's directory. They apply as if they were pushed.
	if err := r.server.nats.AccountResolver().Reload(); err != nil {
		return fmt.Errorf("nats.include %s: read the directory of the resolver: %w", r.path, err)
	}
	return r.applyMosquitto()
}

// Apply changes the server, the links and the member's accounts. When it returns, clients of this node
// reach each account that the leader has too. It must not be called on the loop.
func (r *Reload) Apply() (err error) {
	k := r.server.links.keeper
	var added []string
	r.locked(func() {
		before := len(k.places)
		for _, l := range k.byName {
			defer liftLeafLimit(l.account)()
		}
		if r.next.hasOperator() {
			err = r.applyJWTs()
		} else {
			err = r.applyAccounts()
		}
		if r.server.applied = r.next.files; err != nil {
			r.server.applied = fingerprint{} // the next reload tries again
		}
		r.server.links.devices.Reloaded()
		for _, l := range k.places[before:] {
			added = append(added, machineName(l.name))
		}
	})
	pollUntil(reachTimeout, func() bool {
		return k.askMember(func(m *member.Member) bool {
			return !slices.ContainsFunc(added, func(name string) bool { return m.LeaderServes(name) && !m.ReachesAccount(name) })
		})
	})
	if err != nil {
		return fmt.Errorf("nats.include %s: %w", r.path, err)
	}
	return r.applyMosquitto()
}

// applyAccounts reloads a server whose accounts are in the file.
func (r *Reload) applyAccounts() error {
	srv, k, in := r.server.nats, r.server.links.keeper, r.next.included
	// The server replaces the mappings of an account in one step, so these are never missing.
	if err := errors.Join(mapAccounts(in, in.declared), k.removeUnplanned(r.next)); err != nil {
		return err
	}
	for _, declared := range in.options.Accounts {
		// A route may have named the account before, or would do so during the reload, as an expired one.
		account, _ := srv.LookupOrRegisterAccount(declared.Name)
		natsprivate.Resume(account)
	}
	for _, l := range k.byName {
		l.addCallers(srv, in)
	}
	dormant := r.dormantAccounts()
	// The server drops the devices of a deleted user during its reload, and the broker then decides on their wills.
	users := r.server.links.DeviceUsers()
	r.server.links.deviceUsers.Store(newDeviceUsers(in, users))
	if err := r.reloadServer(); err != nil {
		r.server.links.deviceUsers.Store(users)
		return err
	}
	for _, l := range k.byName {
		l.releaseCallers(srv, in)
	}
	for _, account := range dormant {
		natsprivate.Suspend(account)
		natsprivate.Accounts(srv).LoadOrStore(account.Name, account)
	}
	r.server.disconnectAccounts(dormant)
	r.server.links.included.restricted = nil // only the start needs them, and they may be thousands
	return k.follow(r.next)
}

// disconnectAccounts closes the clients and leaf nodes of suspended accounts.
func (s *Server) disconnectAccounts(accounts []*server.Account) {
	if len(accounts) > 0 {
		s.disconnect(func(c *server.ConnInfo) bool {
			return slices.ContainsFunc(accounts, func(a *server.Account) bool { return a.Name == c.Account })
		})
	}
}

// dormantAccounts returns the accounts of the server that the file lacks, if there are other servers. These
// may have the account already or still. They announce each subscription only once, so the server has to
// keep it for the time when the account is in its file too.
func (r *Reload) dormantAccounts() (dormant []*server.Account) {
	srv, intakes := r.server.nats, r.intakes()
	for _, value := range natsprivate.Accounts(srv).Range {
		a := value.(*server.Account)
		if srv.NumRoutes() > 0 && a != srv.GlobalAccount() && a != srv.SystemAccount() && r.next.declared(a.Name) == nil && !slices.Contains(intakes, a.Name) {
			dormant = append(dormant, a)
		}
	}
	return dormant
}

// staying returns the links that outlive the reload of the server.
func (r *Reload) staying() (links []*accountLink) {
	for _, l := range r.server.links.keeper.byName {
		if r.next.hasOperator() || slices.ContainsFunc(r.next.attached(), func(a includedAccount) bool { return a.name == l.name }) {
			links = append(links, l)
		}
	}
	return links
}

func (r *Reload) intakes() (names []string) {
	for _, l := range r.staying() {
		for _, intake := range l.layout.local.Intakes {
			names = append(names, intake.Account)
		}
	}
	return names
}

// applyJWTs reloads a server in operator mode.
func (r *Reload) applyJWTs() error {
	srv, in := r.server.nats, r.next.included
	if err := r.reloadServer(); err != nil {
		return err
	}
	var suspended []*server.Account
	if _, inMemory := srv.AccountResolver().(*memoryResolver); inMemory { // the file has all accounts
		for name, a := range loadedAccounts(srv) {
			if a.claims != nil && isReplacedBy(a, in.preloads[name]) {
				natsprivate.Suspend(a.account)
				if _, err := srv.LookupAccount(name); err != nil { // the lookup applies the JWT of the file, if there is a valid one
					suspended = append(suspended, a.account)
				}
			}
		}
	}
	err := errors.Join(loadAccounts(srv, in.preloads), r.server.links.watcher.follow(in, loadedAccounts(srv)))
	r.server.disconnectAccounts(suspended)
	return err
}

// isReplacedBy reports whether a JWT of the file, or its absence, takes the place of the JWT of an account. As in
// the server, an older one does not, because that would undo a pushed revocation.
func isReplacedBy(a loadedAccount, token string) bool {
	claims := unverifiedClaims(token)
	return claims == nil || token != a.token && claims.IssuedAt >= a.claims.IssuedAt
}

// reloadServer gives the server its new options.
func (r *Reload) reloadServer() error {
	srv, before := r.server.nats, natsprivate.CurrentOptions(r.server.nats)
	setUnreloadable(srv, r.next.options)
	next := r.options(natsprivate.CurrentOptions(srv))
	certificates := certificateEnds(next)
	if err := r.server.withSiteTables(r.next.siteTables, func() error { return r.server.passwords.Reload(next) }); err != nil {
		setUnreloadable(srv, before)
		return err
	}
	if r.server.links.ways.leafPort {
		r.server.closeChangedLeafs(leafLoginsOf(before), leafLoginsOf(natsprivate.CurrentOptions(srv)))
	}
	natsprivate.EditOptions(srv, func(opts *server.Options) {
		opts.LeafNode.Remotes = opts.LeafNode.Remotes[:len(r.leafs.block.Remotes)]
		r.leafs.setTimeouts(&opts.LeafNode)
	})
	r.server.remotes.Store(new(r.leafs.block.Remotes))
	r.server.noteInForce(next, r.next.included, certificates)
	r.server.followUsers(r.next.included)
	srv.SetLoggerV2(r.server.log, next.Debug, next.Trace, false)
	return nil
}

// setUnreloadable sets the options whose change the server refuses, although it reads them anew for each connection.
func setUnreloadable(srv *server.Server, from *server.Options) {
	natsprivate.EditOptions(srv, func(opts *server.Options) {
		opts.MaxSubs = from.MaxSubs
		copyLeafLogins(&opts.LeafNode, &from.LeafNode)
	})
}

// options returns the options for the server's reload: those of the file as far as they can change, and
// everything of the node's own that the server would otherwise drop.
func (r *Reload) options(current *server.Options) *server.Options {
	srv, in := r.server.nats, r.next.included
	in.attached() // it declares the system account
	next := mergeOptions(current, r.server.links.written.options, in.options)
	next.MaxPayload = int32(r.server.links.maxPayload(in))
	if next.Users == nil && next.Nkeys == nil && (next.Username != "" || next.Authorization != "") {
		next.Nkeys = []*server.NkeyUser{} // without any list, the server would keep its old users, and ignore this login
	}
	next.LeafNode = r.leafs.options(current.LeafNode)
	for _, l := range r.staying() {
		next.LeafNode.Remotes = append(next.LeafNode.Remotes, l.Remotes()...)
	}
	if in.hasOperator() {
		next.TrustedKeys = nil // the server derives them
		if _, inMemory := current.AccountResolver.(*memoryResolver); inMemory {
			next.AccountResolver = resolverOf(in.preloads)
		}
		return next
	}
	next.Accounts = slices.Clone(next.Accounts)
	for _, name := range r.intakes() {
		intake := server.NewAccount(name)
		natsprivate.CopyStreamImports(srv, intake, natsprivate.Loaded(srv, name))
		next.Accounts = append(next.Accounts, intake)
	}
	// A server that has only the system account admits anonymous clients, and it counts its accounts to tell.
	if slices.ContainsFunc(in.accounts, func(a includedAccount) bool { return a.name != in.systemAccount() }) {
		for _, account := range r.dormantAccounts() {
			next.Accounts = append(next.Accounts, server.NewAccount(account.Name))
		}
	}
	return next
}
