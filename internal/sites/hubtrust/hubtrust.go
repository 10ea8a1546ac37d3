// Package hubtrust decides whether an invited site can still connect after its hub has changed.
//
// A site behind NAT that cannot dial its hub is out of reach, so the hub's own files prove nothing here. Each member of
// a site reports the invitation that it runs with, and only that report can clear a change. The package reads no file,
// and no date: the certificate's own validity is for the caller to check.
package hubtrust

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"slices"
	"strings"

	"holdfast/internal/sites/sitelink"
)

// Trust is what a member of a site has reported about its invitation. An empty list is unknown: release 0.7 reports
// only the authorities. So the zero value stands for a site without a report.
type Trust struct {
	Authorities      []string // see sitelink.AuthorityID
	Addresses        []string // the HOST:PORT that it dials
	CertificateHosts []string // it accepts them beside the hosts of Addresses
}

// Endpoint is where one member of a hub accepts sites.
type Endpoint struct {
	Member string
	Host   string              // in the member list
	Listen string              // HOST:PORT, without the host if it includes Host
	Chain  []*x509.Certificate // nil if it is unknown
}

// Change has the endpoints of a hub before and after an edit.
type Change struct {
	Before, After []Endpoint
	// Authorities are the candidates for the IDs that a site reports, such as the content of ca.pem.
	Authorities []*x509.Certificate
}

// ParseCertificates returns the readable certificates of a text in PEM form.
func ParseCertificates(text []byte) (all []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if certificate, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, certificate)
		}
	}
	return all
}

// Empty reports whether the hub keeps its addresses and its certificates, so that no report is needed.
func (c Change) Empty() bool {
	return slices.EqualFunc(c.Before, c.After, func(a, b Endpoint) bool {
		return a.Host == b.Host && a.Listen == b.Listen && slices.EqualFunc(a.Chain, b.Chain, (*x509.Certificate).Equal)
	})
}

// CutsOff says why a site may be unable to connect after the change, or returns "".
func (c Change) CutsOff(t Trust) string {
	if len(c.Before) == 0 {
		return ""
	}
	for _, e := range c.After {
		if c.hasNewIssuer(e) && !t.TrustsIssuer(e.Chain, c.Authorities) {
			return fmt.Sprintf("no report shows that it trusts the authority %q; first deploy the site with an invitation that has this authority",
				e.Chain[len(e.Chain)-1].Issuer.CommonName)
		}
	}
	if len(t.Addresses) == 0 {
		return c.cutsOffUnknownAddresses()
	}
	unchanged := Change{Before: c.Before, After: c.Before}
	reached := c.reachedBy(t)
	switch {
	case slices.ContainsFunc(reached, t.acceptsHostOf), !slices.ContainsFunc(unchanged.reachedBy(t), t.acceptsHostOf):
		return ""
	case len(reached) > 0:
		return fmt.Sprintf("the new certificate covers none of %s; add one of these names to the certificate, "+
			"or first deploy the site with an invitation that has one of the certificate's hosts", strings.Join(t.hosts(), ", "))
	}
	return fmt.Sprintf("it dials only %s, and the hub moves to %s; first deploy the site with an invitation that has the new address too",
		strings.Join(t.Addresses, ", "), addressesOf(c.After))
}

// cutsOffUnknownAddresses assumes that a site dials each member, perhaps through a router.
func (c Change) cutsOffUnknownAddresses() string {
	stays := func(next Endpoint) bool {
		return slices.ContainsFunc(c.Before, func(old Endpoint) bool {
			return old.address() == next.address() && (next.covers(next.Host) || !old.covers(old.Host))
		})
	}
	if !c.movesListener() && slices.ContainsFunc(c.After, stays) {
		return ""
	}
	return fmt.Sprintf("no report shows that it accepts the hub at %s; a site reports its addresses from release 0.8", addressesOf(c.After))
}

// hasNewIssuer reports whether no member has had a certificate from the issuer of this one.
func (c Change) hasNewIssuer(next Endpoint) bool {
	var known []*x509.Certificate
	for _, old := range c.Before {
		known = append(known, old.Chain[:min(len(old.Chain), 1)]...)
	}
	if len(next.Chain) == 0 || len(known) == 0 {
		return false
	}
	return !slices.ContainsFunc(known, func(old *x509.Certificate) bool {
		return bytes.Equal(old.RawIssuer, next.Chain[0].RawIssuer) && bytes.Equal(old.AuthorityKeyId, next.Chain[0].AuthorityKeyId)
	})
}

// TrustsIssuer reports whether a chain leads to an authority that the site has reported. A report has only IDs, so the
// authority must be in the chain or among the candidates.
func (t Trust) TrustsIssuer(chain, candidates []*x509.Certificate) bool {
	trusted := slices.DeleteFunc(slices.Concat(chain, candidates), func(authority *x509.Certificate) bool {
		return !slices.Contains(t.Authorities, sitelink.AuthorityID(authority.RawSubjectPublicKeyInfo))
	})
	for i, certificate := range chain {
		if i > 0 && chain[i-1].CheckSignatureFrom(certificate) != nil {
			return false
		}
		signs := func(authority *x509.Certificate) bool {
			return certificate.Equal(authority) || certificate.CheckSignatureFrom(authority) == nil
		}
		if slices.ContainsFunc(trusted, signs) {
			return true
		}
	}
	return false
}

// reachedBy returns the endpoints at which the site's addresses may arrive after the change.
func (c Change) reachedBy(t Trust) []Endpoint {
	return slices.DeleteFunc(slices.Clone(c.After), func(e Endpoint) bool {
		return !slices.ContainsFunc(t.Addresses, func(address string) bool { return c.leadsTo(address, e) })
	})
}

// leadsTo reports whether an address arrives at an endpoint. A host that no member has is a DNS name or a router. The
// operator can point it at another machine without the site, but its port stands in the invitation.
func (c Change) leadsTo(address string, e Endpoint) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if slices.ContainsFunc(slices.Concat(c.Before, c.After), func(member Endpoint) bool { return member.Host == host }) {
		return address == e.address()
	}
	isNewPort := !slices.ContainsFunc(c.Before, func(old Endpoint) bool { return old.port() == port })
	return address == e.address() || !c.movesListener() || (isNewPort && port == e.port())
}

// movesListener reports whether a member listens on another port or interface.
func (c Change) movesListener() bool {
	return slices.ContainsFunc(c.After, func(next Endpoint) bool {
		return slices.ContainsFunc(c.Before, func(old Endpoint) bool { return old.Member == next.Member && old.Listen != next.Listen })
	})
}

func (t Trust) hosts() []string {
	hosts := slices.Clone(t.CertificateHosts)
	for _, address := range t.Addresses {
		if host, _, err := net.SplitHostPort(address); err == nil {
			hosts = append(hosts, host)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(hosts)))
}

func (t Trust) acceptsHostOf(e Endpoint) bool { return slices.ContainsFunc(t.hosts(), e.covers) }

func (e Endpoint) covers(host string) bool {
	return len(e.Chain) == 0 || e.Chain[0].VerifyHostname(host) == nil
}

func (e Endpoint) port() string {
	_, port, _ := net.SplitHostPort(e.Listen) // the check of the configuration reports a wrong address
	return port
}

func (e Endpoint) address() string {
	if strings.HasPrefix(e.Listen, ":") {
		return net.JoinHostPort(e.Host, e.port())
	}
	return e.Listen
}

func addressesOf(endpoints []Endpoint) string {
	var addresses []string
	for _, e := range endpoints {
		addresses = append(addresses, e.address())
	}
	return strings.Join(addresses, ", ")
}
