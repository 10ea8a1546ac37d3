package bridgedial

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"net"
	"slices"
)

// The extensions of RFC 5280, sections 4.2.1.6 and 4.2.1.10.
var (
	alternativeNames = asn1.ObjectIdentifier{2, 5, 29, 17}
	nameConstraints  = asn1.ObjectIdentifier{2, 5, 29, 30}
)

// VerifyChain checks all about a server's certificates but the host name. It returns the valid chains.
func VerifyChain(presented []*x509.Certificate, roots *x509.CertPool) ([][]*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, link := range presented[1:] {
		options.Intermediates.AddCert(link)
	}
	return presented[0].Verify(options)
}

// acceptCommonName replaces Go's verification, which ignores a common name.
func acceptCommonName(config *tls.Config) {
	config.InsecureSkipVerify = true
	config.VerifyConnection = func(state tls.ConnectionState) error {
		chains, err := VerifyChain(state.PeerCertificates, config.RootCAs)
		if err != nil {
			return err
		}
		return verifyHost(chains[0], config.ServerName)
	}
}

func verifyHost(chain []*x509.Certificate, host string) error {
	leaf := chain[0]
	// An authority's constraints were checked only against alternative names, so a common name would get round them.
	isConstrained := slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return hasExtension(c, nameConstraints) })
	if isConstrained || hasExtension(leaf, alternativeNames) {
		return leaf.VerifyHostname(host)
	}
	name := leaf.Subject.CommonName
	named := x509.Certificate{DNSNames: []string{name}, IPAddresses: []net.IP{net.ParseIP(name)}}
	if named.VerifyHostname(host) != nil {
		return fmt.Errorf("the far side's certificate is for %q, and not for %q; use its name in the address", name, host)
	}
	return nil
}

func hasExtension(c *x509.Certificate, id asn1.ObjectIdentifier) bool {
	return slices.ContainsFunc(c.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(id) })
}
