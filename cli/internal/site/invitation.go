package site

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
)

// HubMember is a member of a hub, with its checked configuration.
type HubMember struct {
	*config.Config
	Port sitelink.Port
}

// invitation is the content of the file with which a site joins its hub.
type invitation struct {
	*config.Hub
	received config.ReceivedSubjects
}

// invitationOf checks every member, and returns an invitation with which the site accepts each of them.
func (h *Hub) invitationOf(site *config.Site, password string) (*invitation, error) {
	var members []HubMember
	for _, path := range h.Configs {
		m, err := h.Load(path)
		if err != nil {
			return nil, err
		}
		members = append(members, m)
	}
	invitation, err := newInvitation(site, password, h.AuthorityFile)
	if err != nil {
		return nil, err
	}
	invitation.Domain = members[0].Port.Domain
	invitation.Addresses, err = addressesOf(members)
	if err != nil {
		return nil, err
	}
	for _, m := range members {
		if err := admit(invitation.Hub, m); err != nil {
			return nil, fmt.Errorf("a site would refuse member %s with the authority in %s: %w; name the right file with --authority", m.Name, h.AuthorityFile, err)
		}
	}
	for i := range invitation.Mirrors {
		mirror := &invitation.Mirrors[i]
		copyLimits(mirror, members[0].DeclaredStream(site.Account, mirror.Stream)) // the hub's check demands that stream
	}
	invitation.received = subjectsOf(site, members[0].Config)
	return invitation, nil
}

// newInvitation leaves the hub's domain and addresses, and the limits and subjects of the mirrors, to the caller.
func newInvitation(site *config.Site, password, authorityFile string) (*invitation, error) {
	text, err := os.ReadFile(authorityFile)
	if err != nil {
		return nil, fmt.Errorf("%w; name the authority of the hub's certificates with --authority", err)
	}
	invitation := &invitation{Hub: &config.Hub{Site: site.Name, Password: password}}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" { // the file may have a key too
			invitation.Authority += string(pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes}))
		}
	}
	if _, err := invitation.TLS(); err != nil {
		return nil, fmt.Errorf("%s: %w; name the authority of the hub's certificates with --authority", authorityFile, err)
	}
	for _, c := range site.Copies() {
		if c.Direction == sitelink.ToHub {
			invitation.Sends = append(invitation.Sends, config.Sent{Stream: c.Stream, Filter: c.Filter})
		} else {
			invitation.Mirrors = append(invitation.Mirrors, config.Mirror{Stream: c.Stream, FollowDeletes: c.FollowsDeletes()})
		}
	}
	return invitation, nil
}

// addressesOf returns site_port.addresses, or else the address of each member.
func addressesOf(members []HubMember) (addresses []string, err error) {
	if port := members[0].SitePort; port != nil && len(port.Addresses) > 0 {
		return port.Addresses, nil
	}
	staying := slices.DeleteFunc(slices.Clone(members[0].Cluster.Members), func(m config.Member) bool { return m.Leaving })
	for _, m := range members {
		host := m.Port.Host
		if host == "" || net.ParseIP(host).IsUnspecified() {
			host, _, _ = net.SplitHostPort(m.ClientAddress())
		}
		if host == "" || m.Port.Number == 0 || len(members) < len(staying) {
			return nil, errors.New(`the configuration does not tell where sites reach each member; list that in [site_port], as in addresses = ["hub.example.com:7522"]`)
		}
		addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(m.Port.Number)))
	}
	return addresses, nil
}

// admit makes sure that the site accepts the certificate of a member. Behind NAT, the certificate covers none of
// the addresses, and the invitation gets the member's own host.
func admit(invitation *config.Hub, m HubMember) error {
	chain, err := x509.ParseCertificates(slices.Concat(m.Port.Chain...))
	if err != nil || len(chain) == 0 { // only the member's machine has the certificate
		return err
	}
	verify := func() error {
		security, _ := invitation.TLS() // newInvitation has checked the authority
		return security.VerifyConnection(tls.ConnectionState{PeerCertificates: chain})
	}
	if verify() == nil {
		return nil
	}
	own, _, _ := net.SplitHostPort(m.ClientAddress())
	for _, host := range append([]string{own}, chain[0].DNSNames...) {
		if chain[0].VerifyHostname(host) == nil {
			invitation.CertificateHosts = append(invitation.CertificateHosts, host)
			break
		}
	}
	return verify()
}

// copyLimits gives a mirror the limits of its origin, because it would otherwise grow for ever.
func copyLimits(mirror *config.Mirror, origin *server.StreamConfig) {
	mirror.MaxAge, mirror.MaxMsgsPerSubject, mirror.AllowMsgTTL = origin.MaxAge, max(origin.MaxMsgsPer, 0), origin.AllowMsgTTL
	if !mirror.FollowDeletes { // a full bucket refuses messages, and its mirror learns of deletes late
		mirror.MaxBytes, mirror.MaxMsgs = max(origin.MaxBytes, 0), max(origin.MaxMsgs, 0)
	}
}
