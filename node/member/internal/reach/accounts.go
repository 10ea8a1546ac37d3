// Package reach finds out whether the clients of this node can reach the leader through the NATS
// servers. [Accounts] checks the leader's subscriptions in each account, and [Routes] watches the
// routes between the servers. Both belong to one session.
package reach

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
)

// Bus is an account's attachment to the NATS server.
type Bus interface {
	// Interest reports whether anybody in the cluster subscribes to subject.
	Interest(subject string) bool
	// Others reports whether a client may be among these subscribers.
	Others(subject string) bool
	// Unrouted returns those of the members to whose NATS servers this server has no route.
	Unrouted(members ...string) []string
}

// Account is an account that this member serves while it leads.
type Account struct {
	Name string // as the state machine knows it
	Bus  Bus
	// Presence is a subject that only a serving leader subscribes to.
	Presence string
}

// DisplayName returns the name that operators know.
func (a *Account) DisplayName() string { return displayName(a.Name) }

func displayName(account string) string { return cmp.Or(account, server.DEFAULT_GLOBAL_ACCOUNT) }

// Accounts knows which member serves which accounts. The lists differ until all members have
// reloaded a changed configuration, or have received a new JWT.
type Accounts struct {
	// Lacks is called with an account that another member has begun to serve, and this one does not. It may be nil.
	Lacks func(name string)

	responsive func(member string) bool

	peers  *frame.Peers
	logger *slog.Logger
	own    []Account
	served map[string][]string // the names that each other member has reported

	// After a change, subscriptions need a moment to reach all servers. Until then, the accounts in
	// fresh do not count as unreached.
	fresh      map[string]bool
	sinceTicks uint64 // since the last change

	unreported bool     // own has changed, and the other members have not been told
	awaited    []string // the new accounts that hold up the report
	heldTicks  uint64   // since awaited was last empty
}

const (
	freshTicks = 2 * tick.PerSecond
	// differTicks is how long the lists may differ after a change without a warning.
	differTicks = 60 * tick.PerSecond
)

// NewAccounts returns the Accounts of a member that serves own.
func NewAccounts(peers *frame.Peers, responsive func(member string) bool, own []Account, logger *slog.Logger) *Accounts {
	return &Accounts{peers: peers, responsive: responsive, logger: logger, own: own, served: make(map[string][]string), fresh: make(map[string]bool), sinceTicks: differTicks}
}

// Linked sends this member's accounts to a member whose link has just come up.
func (a *Accounts) Linked(name string) { a.peers.Send(name, frame.Accounts, encodeAccounts(a.own)) }

// Replace takes this member's accounts after a change.
func (a *Accounts) Replace(own []Account) {
	added, changed := a.noteChange(namesOf(a.own), namesOf(own))
	a.own, a.unreported = own, a.unreported || changed
	for _, name := range added {
		if some, _ := a.OthersServe(name); some {
			a.awaited = append(a.awaited, name)
		}
	}
}

// Report tells the other members of a change. The first member that has an account reports it at once, so
// that the others look it up. They report it when their clients no longer wait for it, or after freshTicks.
// Their reports therefore tell the first one that the account is ready everywhere, unless that time ran out.
// It counts from when the report was first held up, also for an account that is added later.
func (a *Accounts) Report(clientsWait func(name string) bool) {
	for ; len(a.awaited) > 0; a.awaited = a.awaited[1:] {
		if name := a.awaited[0]; a.heldTicks < freshTicks && a.find(name) != nil && clientsWait(name) {
			return
		}
	}
	if a.heldTicks = 0; a.unreported {
		a.unreported = false
		a.peers.Broadcast(frame.Accounts, encodeAccounts(a.own))
	}
}

// noteChange compares two lists of one member.
func (a *Accounts) noteChange(before, after []string) (added []string, changed bool) {
	if slices.Equal(before, after) {
		return nil, false
	}
	a.sinceTicks = 0
	for _, name := range after {
		if !slices.Contains(before, name) {
			a.fresh[name] = true
			added = append(added, name)
		}
	}
	return added, true
}

// Tick times a report that is held up, and warns of lists that still differ a while after the last change.
func (a *Accounts) Tick() {
	a.heldTicks++
	switch a.sinceTicks++; a.sinceTicks {
	case freshTicks:
		clear(a.fresh)
	case differTicks:
		for _, name := range a.peers.Members {
			a.warnOfDifference(name)
		}
	}
}

// Receive takes the body of a frame.Accounts.
func (a *Accounts) Receive(from string, body []byte) error {
	names, err := decodeAccounts(body)
	if err != nil {
		return err
	}
	before, known := a.served[from]
	if a.served[from] = names; !known {
		a.warnOfDifference(from)
		return nil
	}
	added, _ := a.noteChange(before, names)
	for _, name := range added {
		if a.Lacks != nil && a.find(name) == nil {
			a.Lacks(name)
		}
	}
	return nil
}

func (a *Accounts) warnOfDifference(from string) {
	var missing []string
	for i := range a.own {
		if account := &a.own[i]; !a.serves(from, account) {
			missing = append(missing, account.DisplayName())
		}
	}
	if len(missing) > 0 {
		a.logger.Warn("accounts have JetStream on this node but not on another member: they are not served while that member is the leader; all members need the same nats.include",
			"member", from, "accounts", missing)
	}
}

func (a *Accounts) find(name string) *Account {
	if i := slices.IndexFunc(a.own, func(own Account) bool { return own.Name == name }); i >= 0 {
		return &a.own[i]
	}
	return nil
}

func namesOf(accounts []Account) []string {
	names := make([]string, len(accounts))
	for i := range accounts {
		names[i] = accounts[i].Name
	}
	return names
}

// Missing returns the sorted names of the stored accounts and of those of other members, as far as this
// member does not serve them.
func (a *Accounts) Missing(stored []*machine.Account) []string {
	missing := map[string]bool{}
	for _, account := range stored {
		missing[account.Name()] = true
	}
	for _, names := range a.served {
		for _, name := range names {
			missing[name] = true
		}
	}
	for i := range a.own {
		delete(missing, a.own[i].Name)
	}
	return slices.Sorted(maps.Keys(missing))
}

// IsServedBy reports whether a member is known to serve an account while it leads.
func (a *Accounts) IsServedBy(member, name string) bool {
	return member == a.peers.Self && a.find(name) != nil || slices.Contains(a.served[member], name)
}

// OthersServe reports whether some, and whether all, of the other responsive members have reported an account.
// The list of an absent member may be out of date.
func (a *Accounts) OthersServe(name string) (some, all bool) {
	all = true
	for _, member := range a.peers.Members {
		if member != a.peers.Self && a.responsive(member) {
			serves := a.IsServedBy(member, name)
			some, all = some || serves, all && serves
		}
	}
	return some, all
}

// HasPresence reports whether this node's NATS server knows a leader's subscriptions in an account.
func (a *Accounts) HasPresence(name string) bool {
	account := a.find(name)
	return account != nil && account.Bus.Interest(account.Presence)
}

// serves reports whether a member serves an account while it leads. Without a report it assumes so.
func (a *Accounts) serves(member string, account *Account) bool {
	names, reported := a.served[member]
	return !reported || slices.Contains(names, account.Name)
}

// Unreached returns an account that the leader serves, but in which this node's NATS server does
// not know the leader's subscriptions yet. It returns nil if there is no such account.
func (a *Accounts) Unreached(leader string) *Account {
	var doubtful *Account // the interest may be that of a client which subscribes to everything
	for i := range a.own {
		account := &a.own[i]
		switch {
		case !a.serves(leader, account), a.fresh[account.Name]:
		case !account.Bus.Interest(account.Presence):
			return account
		case account.Bus.Others(account.Presence):
			doubtful = account
		}
	}
	if doubtful != nil && leader != a.peers.Self && len(doubtful.Bus.Unrouted(leader)) > 0 {
		return doubtful
	}
	return nil
}

func encodeAccounts(accounts []Account) (body []byte) {
	for i := range accounts {
		body = protocol.AppendText(body, accounts[i].Name)
	}
	return body
}

func decodeAccounts(body []byte) (names []string, err error) {
	r := protocol.Reader{Rest: body}
	for len(r.Rest) > 0 {
		names = append(names, string(r.Bytes(r.Uvarint())))
	}
	return names, r.Done("accounts")
}
