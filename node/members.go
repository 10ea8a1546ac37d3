package node

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"holdfast/mesh"
	"holdfast/mesh/transport"
	"holdfast/node/config"
	"holdfast/node/internal/certs"
	"holdfast/node/internal/host"
	"holdfast/node/internal/roster"
	"holdfast/protocol"
)

// peering is how this node connects with the other members. The loop owns it.
type peering struct {
	roster *roster.Roster
	// opened is the configuration with which the mesh listens and authenticates.
	opened   *config.Config
	tls      *tls.Config      // from the operator's certificate; nil: there is none
	contacts []string         // whom the member wants to be linked with
	visitors []string         // whom it admits to the mesh besides
	visited  bool             // there has been a visitor
	lineage  protocol.Lineage // at the last tick
}

// credentials are what a node proves its membership with: a secret, a certificate, or nothing.
type credentials struct {
	keys        *transport.Keyring
	certificate *certs.Reloader
	tls         *tls.Config // from certificate
}

func (n *Node) loadCredentials(cfg *config.Config) (c credentials, err error) {
	if c.keys, err = loadKeyring(cfg, n.config.Name); err != nil {
		return c, err
	}
	if c.certificate, err = certs.Load(cfg, n.logger); c.certificate != nil {
		c.tls = c.certificate.TLSConfig()
	}
	return c, err
}

// loadKeyring returns nil without a secret. With a previous secret, the keyring begins in a rotation.
func loadKeyring(cfg *config.Config, member string) (*transport.Keyring, error) {
	secret, err := cfg.Secret()
	if secret == nil {
		return nil, err
	}
	previous, err := cfg.PreviousSecret()
	switch {
	case err != nil:
		return nil, err
	case previous == nil:
		return transport.NewKeyring(secret, member)
	}
	keys, err := transport.NewKeyring(previous, member)
	if err != nil {
		return nil, err
	}
	return keys, keys.Rotate(secret)
}

// followContacts makes the mesh and the routes connect with exactly these members.
func (n *Node) followContacts(names []string) {
	p := &n.peering
	p.contacts = names
	n.links.Router().Follow(p.roster.Resolve(names...))
	n.admitVisitors(p.visitors)
}

// admitVisitors makes the mesh connect with the contacts and with exactly these visitors.
func (n *Node) admitVisitors(names []string) {
	n.peering.visitors, n.peering.visited = names, n.peering.visited || len(names) > 0
	if session := n.environment.session; session != nil {
		session.transport.SetMembers(n.meshMembers())
	}
}

// meshMembers returns this node, its contacts and its visitors, with their mesh addresses.
func (n *Node) meshMembers() (members []transport.Member) {
	p := &n.peering
	for _, m := range p.roster.Resolve(slices.Concat([]string{n.config.Name}, p.contacts, p.visitors)...) {
		members = append(members, transport.Member{Name: m.Name, Address: m.Mesh})
	}
	return members
}

// reachability returns member.Options.Reachable. It is nil if this node has no fixed mesh address.
func (n *Node) reachability() func() bool {
	address := n.peering.roster.Resolve(n.config.Name)[0].Mesh
	if _, port, _ := net.SplitHostPort(address); port == "0" || port == "" {
		return nil
	}
	return func() bool { return host.NetworkUp(address) }
}

// outage implements member.Options.Outage.
func (n *Node) outage(name string) mesh.Outage {
	o := n.environment.session.transport.Outage(name)
	outage := mesh.Outage{Address: o.Address, OwnAddress: o.OwnAddress, Incoming: o.Incoming, Outgoing: o.Outgoing}
	if o.DialError != nil {
		outage.DialError = o.DialError.Error()
	}
	return outage
}

// sendRoster sends this node's member list to the named members.
func (n *Node) sendRoster(names ...string) {
	if session := n.environment.session; session != nil {
		for _, name := range names {
			session.transport.Send(name, roster.FrameKind, n.peering.roster.Report())
		}
	}
}

// receiveRoster takes another member's list, which may have the address of a contact.
func (n *Node) receiveRoster(from string, body []byte) {
	if err := n.peering.roster.Receive(from, body); err != nil {
		n.logger.Warn("frame dropped", "from", from, "kind", roster.FrameKind, "error", err)
	}
	n.followContacts(n.peering.contacts)
}

// tickPeering ends a rotation of the secret, parts from former members after a founding, chooses
// the entry for hubs, and keeps clients away from a removed member.
func (n *Node) tickPeering() {
	n.followLeader()
	n.links.Router().Withdraw(n.member.WasRemoved() || n.isDisowned())
	p := &n.peering
	if p.roster.FinishRotation(n.member.Members(), time.Now()) {
		n.logger.Info("the rotation of the cluster secret is complete; the previous secret is refused")
	}
	if lineage := n.member.Identity().Lineage; lineage != p.lineage {
		if !p.lineage.Blank() {
			n.links.Router().CutFormer()
		}
		p.lineage = lineage
	}
}

// secretRotation says what a rotation of the secret waits for, or returns "".
func (n *Node) secretRotation() string {
	awaited := n.peering.roster.Awaited(n.member.Members())
	if len(awaited) == 0 {
		return ""
	}
	return fmt.Sprintf("the previous secret is still accepted: replace the secret file on %s and reload there", strings.Join(awaited, ", "))
}

// The keys that say how the mesh and the routes listen and authenticate. They change only on a node
// that has had no other member since its start.
var peeringKeys = []string{"cluster.listen", "nats.routes", "cluster.tls.cert", "cluster.tls.key", "cluster.tls.ca"}

// membersStep reloads the member list and the cluster secret. A running node knows its previous
// secret, so cluster.previous_secret_file needs neither a change nor a restart.
func (n *Node) membersStep() reloadStep {
	keys := []string{"cluster.member", "cluster.secret_file", "cluster.previous_secret_file"}
	return reloadStep{keys: append(keys, peeringKeys...), prepare: n.prepareMembers}
}

func (n *Node) prepareMembers(next *config.Config) (func() error, error) {
	var opened *config.Config
	var alone bool
	if err := n.call(func() { opened, alone = n.peering.opened, len(n.peering.contacts) == 0 }); err != nil {
		return nil, err
	}
	switch {
	case next.Name != n.config.Name || next.Cluster.Name != n.config.Cluster.Name:
		if !slices.Equal(next.Cluster.Members, opened.Cluster.Members) {
			return nil, fmt.Errorf("name and cluster.name cannot change with the member list: this node runs as %q of cluster %q; keep these names, or stop it and run `holdfast rename`",
				n.config.Name, n.config.Cluster.Name)
		}
		return nil, nil // the log names the key as one that needs a restart
	case alone && n.links.Router().Standby():
		return n.prepareGrowth(opened, next)
	}
	secret, err := next.Secret()
	if err != nil {
		return nil, err
	}
	if (secret == nil) != (opened.Cluster.SecretFile == "") || (next.Cluster.TLS == config.TLS{}) != (opened.Cluster.TLS == config.TLS{}) {
		return nil, errors.New("cluster.secret_file, cluster.tls: to change between a secret, certificates and neither, restart all nodes")
	}
	return func() (err error) {
		if next.IsMember() && len(next.Cluster.Members) > 1 { // otherwise the file has no addresses to listen on
			n.warnOfRestart(slices.DeleteFunc(opened.ChangedKeys(next), func(key string) bool { return !slices.Contains(peeringKeys, key) }))
		}
		ended := n.call(func() {
			if keys := n.peering.roster.Keys(); keys != nil && !keys.IsCurrent(secret) {
				err = n.peering.roster.Rotate(secret, time.Now())
				n.logger.Info("using a new cluster secret; the previous one is accepted until all members have the new one")
			}
			n.relist(next)
		})
		return cmp.Or(ended, err)
	}, nil
}

// prepareGrowth prepares the reload of a node that has had no other member. It has no link to keep,
// so it also takes new addresses and credentials.
func (n *Node) prepareGrowth(opened, next *config.Config) (func() error, error) {
	if !next.IsMember() {
		return nil, fmt.Errorf("cluster.member: the list lacks %q, which is the only member; add the other members first", next.Name)
	}
	if len(next.Cluster.Members) > 1 {
		if err := n.links.Router().CheckGrowth(next); err != nil {
			return nil, err
		}
	}
	if _, port, _ := net.SplitHostPort(next.Cluster.Listen); !strings.HasSuffix(opened.Cluster.Listen, ":"+port) {
		l, err := net.Listen("tcp", next.Cluster.Listen)
		if err != nil {
			return nil, advised(fmt.Errorf("cluster.listen: %w", err), next.Name)
		}
		l.Close()
	}
	loaded, err := n.loadCredentials(next)
	if err != nil {
		return nil, err
	}
	return func() (err error) {
		ended := n.call(func() { err = n.reopenMesh(next, loaded) })
		if err = cmp.Or(ended, err); err == nil && loaded.certificate != nil && next.Cluster.TLS != opened.Cluster.TLS {
			go loaded.certificate.WatchExpiry(n.done)
		}
		return err
	}, nil
}

// reopenMesh starts the mesh of a node without contacts anew, and then gives the member its new list.
func (n *Node) reopenMesh(next *config.Config, loaded credentials) error {
	p := &n.peering
	before := *p
	p.roster, p.opened, p.tls = roster.New(next.Name, next.Cluster.Members, loaded.keys), next, loaded.tls
	if p.visited {
		// A visitor knows the store's boot counter, and would take a new transport with the same counter
		// for a rolled-back store. A new session raises the counter.
		n.member.Reopen()
	} else if err := n.environment.reconnect(); err != nil {
		*p = before
		if again := n.environment.reconnect(); again != nil {
			n.member.Stop(again)
		}
		return err
	}
	n.links.Router().Configure(next, loaded.keys, loaded.tls)
	n.relist(next)
	return nil
}

// relist applies the member list of a file.
func (n *Node) relist(next *config.Config) {
	n.peering.roster.List(next.Cluster.Members)
	n.member.SetRoutes(routesAddresses(next))
	n.member.MarkLeaving(memberNames(next, true))
	n.member.Relist(memberNames(next, false))
	n.followContacts(n.peering.contacts) // their addresses may have changed
	n.sendRoster(n.peering.contacts...)
}

// memberNames returns the names in the member list that are marked as leaving, or those that are not.
func memberNames(cfg *config.Config, leaving bool) (names []string) {
	for _, member := range cfg.Cluster.Members {
		if member.Leaving == leaving {
			names = append(names, member.Name)
		}
	}
	return names
}

func routesAddresses(cfg *config.Config) map[string]string {
	addresses := make(map[string]string)
	for _, member := range cfg.Cluster.Members {
		addresses[member.Name] = member.Routes
	}
	return addresses
}
