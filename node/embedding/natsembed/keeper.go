package natsembed

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/member"
	"holdfast/node/nats/bus"
	"holdfast/node/nats/natsprivate"
)

// plan is the accounts that the node is to have: those of nats.include, or those of the server's JWTs.
type plan struct {
	*included
	ways *topology
}

// keeper makes the links and the member's accounts follow a plan. A reload and a new JWT both end here.
//
// A new link is attached before the member learns of it, and the member lets go of a link before it is
// closed. So the member never waits for a link that cannot answer. The keeper never runs on the loop.
type keeper struct {
	links      *Links
	opts       Options
	allowances allowances

	mu      sync.Mutex // held during a change of the links or of the server's options, which may wait for the loop
	srv     *server.Server
	plan    plan
	servers int // in the cluster; each has these links
	byName  map[string]*accountLink
	// places are the links as the member knows them, with nil for a removed account.
	places []*accountLink
	told   Settings
}

// open creates the links of the plan that are missing, and returns all that are not dialled yet.
func (k *keeper) open() (fresh []*accountLink, err error) {
	for _, a := range k.plan.attached() {
		l := k.byName[a.name]
		if l == nil {
			if len(k.places)+len(fresh) >= member.MaxAccounts {
				return fresh, fmt.Errorf("account %s: a node can enable JetStream for at most %d accounts between two starts", a.name, member.MaxAccounts)
			}
			if l, err = k.links.listen(a.name, k.plan.ways.layout(a.name), k.opts); err != nil {
				return fresh, fmt.Errorf("account %s: %w", a.name, err)
			}
			k.byName[a.name] = l
		}
		if l.account == nil {
			fresh = append(fresh, l)
		}
	}
	return fresh, nil
}

// follow applies a plan whose accounts the server has. It goes on after the failure of one account, and
// a later call tries that account again. The caller holds the lock.
func (k *keeper) follow(next plan) error {
	k.plan = next
	err := errors.Join(k.removeUnplanned(next), mapAccounts(next.included, func(name string) *server.Account { return natsprivate.Loaded(k.srv, name) }))
	for _, name := range slices.Sorted(maps.Keys(k.byName)) {
		if l := k.byName[name]; l.account != nil {
			err = errors.Join(err, ofAccount(name, l.follow(k.srv, next.ways.layout(name), k.opts.OnLoop)))
			k.limitLeafs(l)
		}
	}
	return errors.Join(err, k.attach(), configureAccounts(k.srv, next.included), k.tellMember())
}

func ofAccount(name string, err error) error {
	if err != nil {
		return fmt.Errorf("account %s: %w", name, err)
	}
	return nil
}

// removeUnplanned removes the links that a plan lacks, and those whose account the server has replaced.
func (k *keeper) removeUnplanned(next plan) error {
	planned := map[string]bool{}
	for _, a := range next.attached() {
		planned[a.name] = true
	}
	return k.remove(func(l *accountLink) bool {
		return !planned[l.name] || l.account != nil && l.account != natsprivate.Loaded(k.srv, l.name)
	})
}

// attach connects the missing links, and removes those that fail.
func (k *keeper) attach() error {
	fresh, err := k.open()
	failed := map[*accountLink]error{}
	var prepared []*bus.Link
	for _, l := range fresh {
		l.addCallers(k.srv, k.plan.included)
		if failed[l] = l.prepare(k.srv); failed[l] == nil {
			k.limitLeafs(l)
			prepared = append(prepared, l.Link)
		}
	}
	if failure := bus.DialAll(k.srv, prepared...); failure != nil {
		return errors.Join(err, failure, k.remove(func(l *accountLink) bool { return slices.Contains(fresh, l) }))
	}
	deadline := time.Now().Add(attachTimeout)
	for _, l := range fresh {
		if failed[l] == nil {
			failed[l] = l.Await(max(time.Until(deadline), attachTimeout/10))
		}
		if failed[l] == nil { // the server may have other imports than the plan with which the link was opened
			failed[l] = l.follow(k.srv, k.plan.ways.layout(l.name), k.opts.OnLoop)
		}
		if failed[l] == nil && !slices.Contains(k.places, l) {
			k.place(l)
			k.links.logger.Info("serving JetStream for an account", "account", l.name)
		}
		err = errors.Join(err, ofAccount(l.name, failed[l]))
	}
	return errors.Join(err, k.remove(func(l *accountLink) bool { return failed[l] != nil }))
}

func (k *keeper) place(l *accountLink) {
	l.place.Store(int32(len(k.places)))
	k.places = append(k.places, l)
}

// remove takes some links from the member, and closes them.
func (k *keeper) remove(leaves func(*accountLink) bool) error {
	var gone []*accountLink
	for _, l := range k.byName {
		if leaves(l) {
			gone = append(gone, l)
			delete(k.byName, l.name)
			if place := slices.Index(k.places, l); place >= 0 {
				k.places[place] = nil
				k.links.logger.Info("no longer serving JetStream for an account; its streams are kept", "account", l.name)
			}
		}
	}
	if len(gone) == 0 {
		return nil
	}
	err := k.tellMember()
	for _, l := range gone {
		k.links.close(l)
		k.allowances.remove(l.account)
	}
	return err
}

// settings describes the placed links with the limits of the plan.
func (k *keeper) settings() Settings {
	first, in := k.links.included, k.plan.included
	s := Settings{Domain: first.domain, MaxPayload: k.links.maxPayload(in), Batches: first.batchLimits(), Strict: !first.options.NoJetStreamStrict}
	prefersScope := k.links.ways.mayScopeReplies && k.plan.shortAckRules.first == ""
	s.Accounts = make([]member.Account, len(k.places))
	for place := range k.told.Accounts {
		s.Accounts[place].Name = k.told.Accounts[place].Name
	}
	for _, a := range in.attached() {
		l := k.byName[a.name]
		if l == nil || !slices.Contains(k.places, l) {
			continue
		}
		s.Accounts[l.place.Load()] = member.Account{
			Name: machineName(a.name), Title: a.title, Group: leafCluster(k.links.cluster, a.name), System: a.system, Imports: a.services, Bus: l.Link,
			Limits: in.machineLimits(a), Allowed: in.accountLimits(a), ScopedReplies: k.links.ways.scopedReplies,
			PrefersScopedReplies: prefersScope,
			Rights:               in.restricted[a.name].table,
			ScopedRequests:       first.options.FeatureFlags[server.FeatureFlagJsAPIReplyFormatV2],
		}
	}
	return s
}

// tellMember gives the loop the present links and limits, if they have changed.
func (k *keeper) tellMember() error {
	s, places := k.settings(), slices.Clone(k.places)
	if reflect.DeepEqual(s, k.told) {
		return nil
	}
	k.told = s
	return k.opts.OnLoop(func() {
		k.opts.Member().SetAccounts(s.Accounts, s.MaxPayload)
		k.links.Flush() // the last words of the front ends that have ended
		k.links.adopt(places)
	})
}

// growTo lets every account have a link on each of so many servers. The caller holds the lock.
func (k *keeper) growTo(servers int) {
	if servers > k.servers {
		k.servers = servers
		for _, l := range k.byName {
			k.limitLeafs(l)
		}
	}
}

// hasServer reports whether the server has started.
func (k *keeper) hasServer() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.srv != nil
}

// serves reports whether an account other than the system account has a link.
func (k *keeper) serves(account string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.byName[account] != nil && account != k.plan.systemAccount()
}

// askMember returns the answer to a question on the loop, or true if the node has stopped.
func (k *keeper) askMember(question func(*member.Member) bool) (yes bool) {
	return k.opts.OnLoop(func() { yes = question(k.opts.Member()) }) != nil || yes
}
