package mqttport

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/nats/natsprivate"
)

// An absent session gets the messages of other clusters' devices from their copies, which no NATS program notices. But imports,
// mappings and the permissions of leaf links see only the subject of a message. This file finds the subjects that they concern.
//
// An absent session gets a message through an import, or through a link that permits only some subjects, only if its leader knows
// that setting. The leader does not know the settings of another cluster, or the JWT of another member's link. It learns the
// settings of a new uplink after two seconds.

// borders has lists of NATS filters. Nobody changes a stored value.
type borders struct {
	uncopied []string // see device.Borders
	// A copy must not carry a message past a denial or a mapping. So these are neither taken nor sent as copies.
	// Only the denials that DenyCopies cannot extend are unsent: those of a JWT, and those that a hub gives to this server.
	untaken, unsent []string
}

func covers(filters []string, subject string) bool {
	return slices.ContainsFunc(filters, func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) })
}

func (r *router) GuardDevices() {
	r.port.opts.Inspect(r.name, r.inspect)
}

func (r *router) Borders() device.Borders {
	r.attachment() // only a router that is in use follows its borders
	return device.Borders{HasCopies: r.port.opts.LinksClusters(), Uncopied: r.borders.Load().uncopied}
}

// inspect sees each message of the account that has a reply subject or a header, before any broker or stream does.
func (r *router) inspect(from natsprivate.Sender, account *server.Account, subject string, reply, header, payload []byte) {
	// An import fills the gateway's streams through a client, and those messages have to keep their QoS.
	if len(header) > 0 && !strings.HasPrefix(subject, "$MQTT.") {
		natsmap.Void(header, func() bool {
			// Another cluster may have voided nothing. But only NATS clients put a space before the value.
			isOfFarClient := bytes.Contains(header, []byte("Nmqtt-Pub: ")) && from.IsOutside(r.account.LinkCluster)
			return from.IsNATSClient() || (isOfFarClient && !isDelivery(string(reply)))
		})
	}
	if len(reply) == 0 {
		r.hearRepublished(from, subject, header, payload)
	}
	if len(reply) > 0 || strings.HasPrefix(subject, natsmap.CopyPrefix) { // the leader must take no copy from a client
		matches := natsprivate.Match(account, subject)
		matches.SkipBystanders(from, subject)
		if !natsmap.IsHidden(subject) {
			r.checkRequest(from, account, matches, subject, reply)
		}
	}
}

// followBorders adds the present filters to the known ones. So those of a leaf link are still known when it connects again.
func (r *router) followBorders(a *attachment, known *borders) {
	b := borders{uncopied: slices.Clone(known.uncopied), untaken: slices.Clone(known.untaken), unsent: slices.Clone(known.unsent)}
	b.addImports(a)
	if r.port.opts.LinksClusters() {
		b.addLeafLinks(a)
	}
	for _, list := range [...]*[]string{&b.uncopied, &b.untaken, &b.unsent} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	r.borders.Store(&b)
}

func (b *borders) addImports(a *attachment) {
	streams, _ := natsprivate.Imports(a.account)
	for _, one := range streams {
		b.uncopied = append(b.uncopied, filterOf(one.Local))
	}
	for _, importer := range natsprivate.Accounts(a.server).Range {
		_, services := natsprivate.Imports(importer.(*server.Account))
		for _, one := range services {
			if one.Exporter == a.account.Name {
				b.uncopied = append(b.uncopied, filterOf(one.Subject))
			}
		}
	}
}

// placeholder matches a token that a transform or a permission fills in.
var placeholder = regexp.MustCompile(`\{\{.*?\}\}|\$[0-9]+`)

func filterOf(destination string) string { return placeholder.ReplaceAllString(destination, "*") }

// isOfSite reports whether a login is that of an invited site, whose link carries only sources.
func isOfSite(login string) bool { return strings.HasPrefix(login, sitelink.Login("")) }

func (b *borders) addLeafLinks(a *attachment) {
	for source, destinations := range natsprivate.Mappings(a.account) {
		b.untaken = append(b.untaken, source)
		for _, destination := range destinations {
			b.uncopied = append(b.uncopied, filterOf(destination))
		}
	}
	for _, link := range natsprivate.LeafRightsOf(a.server, a.account, isOfSite) {
		b.addInbound(&link.In)
		b.unsent = append(b.unsent, deniedOnlyAsOriginals(&link.Out)...)
	}
	// A link may be about to connect, or may end at another member. So the configuration counts too.
	opts := natsprivate.CurrentOptions(a.server)
	for _, remote := range opts.LeafNode.Remotes {
		if cmp.Or(remote.LocalAccount, server.DEFAULT_GLOBAL_ACCOUNT) == a.account.Name {
			b.addInbound(&server.SubjectPermission{Deny: remote.DenyImports})
		}
	}
	for _, u := range leafLogins(opts) {
		isOfAccount := (u.Account == nil && a.account.Name == server.DEFAULT_GLOBAL_ACCOUNT) || (u.Account != nil && u.Account.Name == a.account.Name)
		if isOfAccount && u.Permissions != nil {
			b.addInbound(cmp.Or(u.Permissions.Publish, &server.SubjectPermission{}))
		}
	}
}

// leafLogins returns the users of the configuration that may connect to the leaf port.
func leafLogins(opts *server.Options) []*server.User {
	leaf := &opts.LeafNode
	if leaf.Port == 0 || leaf.Username != "" || leaf.Nkey != "" || len(leaf.Users) > 0 {
		return leaf.Users
	}
	users := slices.Clone(opts.Users)
	for _, u := range opts.Nkeys {
		users = append(users, &server.User{Account: u.Account, Permissions: u.Permissions, AllowedConnectionTypes: u.AllowedConnectionTypes})
	}
	return slices.DeleteFunc(users, func(u *server.User) bool {
		_, plain := u.AllowedConnectionTypes[jwt.ConnectionTypeLeafnode]
		_, overWebSocket := u.AllowedConnectionTypes[jwt.ConnectionTypeLeafnodeWS]
		return isOfSite(u.Username) || (len(u.AllowedConnectionTypes) > 0 && !plain && !overWebSocket)
	})
}

func passesCopies(p *server.SubjectPermission) bool {
	return (p.Allow == nil || covers(p.Allow, natsmap.AnyCopy)) && !covers(p.Deny, natsmap.AnyCopy)
}

// deniedOnlyAsOriginals returns the denials of a permission that a copy would get past.
func deniedOnlyAsOriginals(p *server.SubjectPermission) []string {
	if !passesCopies(p) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Deny), func(denied string) bool {
		isOfQueue := strings.ContainsAny(denied, " \t")
		return isOfQueue || strings.HasPrefix(denied, "$MQTT.") || covers(p.Deny, natsmap.CopyPrefix+denied)
	})
}

// DenyCopies extends the configured denials of leaf links to the copies. Each link then withholds its own, and the
// other links still get them.
func DenyCopies(opts *server.Options) {
	withCopies := func(p *server.SubjectPermission) []string {
		deny := slices.Clip(p.Deny)
		for _, denied := range deniedOnlyAsOriginals(p) {
			ofCopies := natsmap.CopyPrefix + denied
			if !server.SubjectMatchesFilter(natsmap.AnyCopy, ofCopies) { // the link would seem to pass no copy at all
				deny = append(deny, ofCopies)
			}
		}
		return deny
	}
	for _, remote := range opts.LeafNode.Remotes {
		remote.DenyExports = withCopies(&server.SubjectPermission{Deny: remote.DenyExports})
	}
	for _, u := range leafLogins(opts) {
		if u.Permissions != nil && u.Permissions.Subscribe != nil {
			u.Permissions.Subscribe.Deny = withCopies(u.Permissions.Subscribe)
		}
	}
}

// addInbound takes the permission of one link. Other links may pass what this one denies.
func (b *borders) addInbound(p *server.SubjectPermission) {
	if passesCopies(p) {
		b.untaken = append(b.untaken, p.Deny...)
		b.uncopied = append(b.uncopied, p.Deny...)
		return
	}
	allowed := p.Allow
	if allowed == nil {
		allowed = []string{">"}
	}
	for _, filter := range allowed {
		if !covers(p.Deny, filter) {
			b.uncopied = append(b.uncopied, filterOf(filter))
		}
	}
}
