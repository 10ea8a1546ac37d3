package bridgedial

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"holdfast/internal/mosquitto/openssl"
)

// The attribute and the extensions of RFC 5280, appendix A.1 and sections 4.2.1.6 and 4.2.1.10.
var (
	commonName       = asn1.ObjectIdentifier{2, 5, 4, 3}
	alternativeNames = asn1.ObjectIdentifier{2, 5, 29, 17}
	nameConstraints  = asn1.ObjectIdentifier{2, 5, 29, 30}
)

// BlockRule verifies the far side for a block `connection` of Mosquitto.
type BlockRule struct {
	Trust       *openssl.Trust // has the certificates of RootCAs in Dialer.TLS
	IgnoresHost bool           // bridge_insecure
}

// apply replaces Go's verification in a configuration that has its ServerName.
func (r *BlockRule) apply(config *tls.Config) {
	config.InsecureSkipVerify = true
	config.VerifyConnection = func(state tls.ConnectionState) error {
		// Go accepts some certificates that Mosquitto refuses, and running sites depend on that. One rule must accept both the
		// chain and the name, or a certificate could pass that each of them refuses.
		if r.passesGo(state.PeerCertificates, config) {
			return nil
		}
		return r.verifyAsMosquitto(state.PeerCertificates, config.ServerName)
	}
}

// passesGo lets the common name stand for the host in a certificate that has no other name.
func (r *BlockRule) passesGo(sent []*x509.Certificate, config *tls.Config) bool {
	options := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
	for _, link := range sent[1:] {
		options.Intermediates.AddCert(link)
	}
	leaf := sent[0]
	chains, err := leaf.Verify(options)
	if err != nil {
		return false
	}
	if !isConstrained(chains[0]) && !hasExtension(leaf, alternativeNames) {
		name := leaf.Subject.CommonName
		leaf = &x509.Certificate{DNSNames: []string{name}, IPAddresses: []net.IP{net.ParseIP(name)}}
	}
	return r.IgnoresHost || leaf.VerifyHostname(config.ServerName) == nil
}

func (r *BlockRule) verifyAsMosquitto(sent []*x509.Certificate, host string) error {
	chain, flaw, err := r.Trust.Verify(sent, openssl.Server)
	if err == nil && !r.IgnoresHost {
		err = verifyHost(chain, host)
	}
	if flaw != "" {
		return cmp.Or(err, errors.New("the far side's certificate is refused, as by Mosquitto: "+flaw+"; renew it, or complete bridge_cafile"))
	}
	return err
}

// verifyHost has Mosquitto's rule: the first common name counts unless the certificate has a DNS name. Either may spell an address.
func verifyHost(chain []*x509.Certificate, host string) error {
	leaf := chain[0]
	// An authority's constraints were checked only against alternative names, so a common name would get round them.
	if isConstrained(chain) {
		return leaf.VerifyHostname(host)
	}
	names := slices.Clone(leaf.DNSNames)
	first := slices.IndexFunc(leaf.Subject.Names, func(a pkix.AttributeTypeAndValue) bool { return a.Type.Equal(commonName) })
	if len(names) == 0 && first >= 0 {
		names = append(names, fmt.Sprint(leaf.Subject.Names[first].Value))
	}
	if slices.ContainsFunc(names, func(name string) bool { return covers(name, host) }) || slices.ContainsFunc(leaf.IPAddresses, net.ParseIP(host).Equal) {
		return nil
	}
	for _, address := range leaf.IPAddresses {
		names = append(names, address.String())
	}
	return fmt.Errorf("the far side's certificate is for %q, and not for %q; use its name in the address", strings.Join(names, ", "), host)
}

// covers lets a wildcard stand for the first label of a host name.
func covers(name, host string) bool {
	if parent, isWild := strings.CutPrefix(name, "*."); isWild && net.ParseIP(host) == nil {
		name = parent
		_, host, _ = strings.Cut(host, ".")
	}
	return host != "" && len(name) == len(host) && strings.EqualFold(name, host) // Unicode folds some longer letters to ASCII
}

func isConstrained(chain []*x509.Certificate) bool {
	return slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return hasExtension(c, nameConstraints) })
}

func hasExtension(c *x509.Certificate, id asn1.ObjectIdentifier) bool {
	return slices.ContainsFunc(c.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(id) })
}
