package natsembed

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/gsl"

	natsheader "holdfast/internal/header"
	"holdfast/internal/reserved"
	"holdfast/node/jetstream"
	"holdfast/node/nats/natsprivate"
	"holdfast/node/serving/rights"
)

// ackBorder keeps the acks and the flow control responses of a restricted user from the consumers of linked clusters.
//
// The permissions for read and consume cover a consumer's name in every cluster, and a linked cluster does not know the user.
// Narrower permissions would not help, because the short form names no cluster and every consumer accepts it. So a response
// crosses a leaf link only if one of these holds:
//
//   - The user's publish list names the response, or the pull requests of that consumer in another domain.
//   - That consumer has delivered across a link, to a subject to which the user may subscribe. No table tells that of a push consumer.
//
// Any goroutine may use it.
type ackBorder struct {
	domain      string // of this cluster, or ""
	scope       string // the tokens that name only this cluster's account in the long form, each with its dot; "" without a domain
	leafCluster string // of the node's own links

	filters atomic.Pointer[gsl.GenericSublist[string]] // to which the users may subscribe, without their private inboxes

	mu           sync.Mutex
	newer, older map[foreignDelivery]bool // when the newer generation has generationBytes, the older one is forgotten
	newerBytes   int
}

// foreignDelivery says that a consumer of another cluster has asked the subscribers of a filter for a response.
type foreignDelivery struct {
	to     responseTarget
	filter string
}

// responseTarget is the part that all acks of one consumer have in common, or all its flow control responses.
type responseTarget struct {
	prefix string // a key of shortForms
	scope  string // domain.account, or "" in the short form
	names  string // stream.consumer
}

// controlStatus begins the header of a heartbeat.
const controlStatus = "NATS/1.0 100"

// view returns a text that aliases the server's buffer.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// newAckBorder returns nil if the cluster has no leaf links.
func (t *topology) newAckBorder(account string) *ackBorder {
	if !t.uplinks && !t.leafPort {
		return nil
	}
	b := &ackBorder{domain: t.domain, leafCluster: leafCluster(t.cluster, account)}
	if t.domain != "" {
		b.scope = jetstream.ReplyScope(t.domain, account) + "."
	}
	return b
}

// follow takes the users of a configuration. It must be called first.
func (b *ackBorder) follow(users rights.Table) {
	filters, known := gsl.NewSublist[string](), map[string]bool{}
	for _, u := range users {
		for _, filter := range u.Receives {
			if !known[filter] && !strings.HasPrefix(filter, rights.PrivateInboxPrefix) {
				known[filter] = true
				_ = filters.Insert(filter, filter) // the configuration has only valid subjects
			}
		}
	}
	b.filters.Store(filters)
}

// mayLeadOut reports whether a subject is that of a response, and may reach a consumer of another cluster.
func (b *ackBorder) mayLeadOut(subject string) bool {
	rest, isResponse := strings.CutPrefix(subject, ackPrefix)
	if !isResponse {
		rest, isResponse = strings.CutPrefix(subject, flowPrefix)
	}
	return isResponse && (b.scope == "" || !strings.HasPrefix(rest, b.scope))
}

// check confines a user's response to this cluster, unless it may leave. The subject must pass mayLeadOut.
// The error is for a response that was meant for another cluster. In the short form, only the subscriptions show that.
func (b *ackBorder) check(from natsprivate.Sender, u *rights.User, subject string) error {
	to := targetOf(subject)
	if u.Lists(subject) || b.mayPull(u, to) || b.hasDelivered(to, u) {
		return nil
	}
	isStranded := from.Confine(subject, b.leafCluster)
	domain := to.domain()
	if namesOtherDomain := domain != "" && domain != cmp.Or(b.domain, "_"); !namesOtherDomain && !isStranded {
		return nil
	}
	return fmt.Errorf("user %s may not respond to a consumer of another cluster that has delivered nothing to it at this node; "+
		"add %.200q to the user's publish", u.Name, to.filter())
}

// mayPull reports whether a user's publish list names the pull requests of a consumer in another domain.
func (b *ackBorder) mayPull(u *rights.User, to responseTarget) bool {
	return slices.ContainsFunc(u.Publish, func(filter string) bool {
		rest, isOfJetStream := strings.CutPrefix(filter, "$JS.")
		listed, _, namesDomain := strings.Cut(rest, ".API.")
		if !isOfJetStream || !namesDomain || listed == b.domain {
			return false
		}
		return server.SubjectMatchesFilter("$JS."+cmp.Or(to.domain(), listed)+".API.CONSUMER.MSG.NEXT."+to.names, filter)
	})
}

func (b *ackBorder) hasDelivered(to responseTarget, u *rights.User) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(u.Receives, func(filter string) bool {
		key := foreignDelivery{to, filter}
		return b.newer[key] || b.older[key]
	})
}

// watch notes a message with which a consumer of another cluster asks for a response. No client may name such a reply subject.
func (b *ackBorder) watch(from natsprivate.Sender, reply, header []byte) {
	if len(reply) == 0 && bytes.HasPrefix(header, []byte(controlStatus)) {
		reply = natsheader.Value(header, server.JSConsumerStalled) // a heartbeat repeats a flow control request that was lost
		if !reserved.FlowControl(reply) {
			return
		}
	}
	reply = reserved.WithoutGateway(reply)
	if !b.mayLeadOut(view(reply)) {
		return
	}
	b.eachFilter(view(from.Destination()), func(filter string) {
		if from.IsOutside(b.leafCluster) {
			b.note(foreignDelivery{targetOf(withoutStoredSubject(view(reply))), filter})
		}
	})
}

// eachFilter calls a function for each entry of a rights.User.Receives that opens a subject.
func (b *ackBorder) eachFilter(subject string, each func(filter string)) {
	if owner := rights.InboxOwner(subject); owner != "" {
		each(rights.PrivateInboxPrefix + owner + ".>")
		return
	}
	b.filters.Load().Match(subject, func(filter string) {
		if filter[0] == '$' || !strings.HasPrefix(subject, "$JS.") { // a wildcard as the first token does not open these
			each(filter)
		}
	})
}

// note keeps copies of the texts, which may alias the server's buffer.
func (b *ackBorder) note(d foreignDelivery) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.newer[d] {
		return
	}
	if b.newer == nil || b.newerBytes >= generationBytes {
		b.older = b.newer
		b.newer = map[foreignDelivery]bool{}
		b.newerBytes = 0
	}
	to := responseTarget{d.to.prefix, strings.Clone(d.to.scope), strings.Clone(d.to.names)}
	b.newer[foreignDelivery{to, strings.Clone(d.filter)}] = true
	b.newerBytes += len(to.scope) + len(to.names) + len(d.filter) + replyOverheadBytes
}

// targetOf parses a subject that begins with a key of shortForms. The result aliases the subject.
func targetOf(subject string) (to responseTarget) {
	to.prefix = flowPrefix
	if strings.HasPrefix(subject, ackPrefix) {
		to.prefix = ackPrefix
	}
	rest := subject[len(to.prefix):]
	if isLong := strings.Count(rest, ".") > 1+shortForms[to.prefix]; isLong {
		to.scope, rest = cutTokens(rest, 2)
	}
	to.names, _ = cutTokens(rest, 2)
	return to
}

// domain returns "" in the short form.
func (to responseTarget) domain() string {
	domain, _, _ := strings.Cut(to.scope, ".")
	return domain
}

// filter returns a permission for these responses.
func (to responseTarget) filter() string {
	if to.scope == "" {
		return to.prefix + to.names + ".>"
	}
	return to.prefix + to.domain() + ".*." + to.names + ".>"
}

// withoutStoredSubject returns the reply subject that a client sees. Between servers, @ and the subject of the stored message follow
// that of a delivery. Names may have an @ too, but only in the first eight tokens.
func withoutStoredSubject(reply string) string {
	_, rest := cutTokens(reply, 8)
	if at := strings.IndexByte(rest, '@'); at >= 0 {
		return reply[:len(reply)-len(rest)+at]
	}
	return reply
}

// cutTokens splits a subject behind so many tokens, which must be at least one. The rest is "" if there are no more.
func cutTokens(subject string, count int) (first, rest string) {
	for at := range len(subject) {
		if subject[at] != '.' {
			continue
		}
		count--
		if count == 0 {
			return subject[:at], subject[at+1:]
		}
	}
	return subject, ""
}
