// Package openssl judges a chain of certificates as Mosquitto does, which leaves that to OpenSSL. It has the rules in which
// OpenSSL 3, at its security level 2, differs from package x509. Listeners use it for devices, and bridges for far brokers.
package openssl

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
)

// DefaultSecurityLevel is that of OpenSSL unless a list of ciphers has @SECLEVEL.
const DefaultSecurityLevel = 2

// leastRSABits is by security level.
var leastRSABits = [DefaultSecurityLevel + 1]int{0, 1024, 2048}

// The bits of the extension nsCertType.
const (
	netscapeClient    = 0
	netscapeServer    = 1
	netscapeAuthority = 5
)

// Role is the side of a connection that presents a chain.
type Role struct {
	name        string
	netscapeBit int
	usage       x509.ExtKeyUsage
	keyUsages   x509.KeyUsage // one of them is enough
	level       int           // of security
}

// AtSecurityLevel takes a level from 0 to the default. A lower one admits shorter keys.
func (r Role) AtSecurityLevel(level int) Role {
	r.level = level
	return r
}

// The roles.
var (
	Client = Role{"client", netscapeClient, x509.ExtKeyUsageClientAuth, x509.KeyUsageDigitalSignature | x509.KeyUsageKeyAgreement, DefaultSecurityLevel}
	Server = Role{"server", netscapeServer, x509.ExtKeyUsageServerAuth, Client.keyUsages | x509.KeyUsageKeyEncipherment, DefaultSecurityLevel}
)

// Trust has the certificates of a cafile and a capath. After the last Add, any goroutine may use it.
type Trust struct {
	all                  *x509.CertPool
	roots, intermediates *x509.CertPool // the same, by whether they have signed themselves
}

// NewTrust begins with a copy of some roots.
func NewTrust(roots *x509.CertPool) *Trust {
	return &Trust{all: roots.Clone(), roots: roots.Clone(), intermediates: x509.NewCertPool()}
}

// Add trusts a certificate.
func (t *Trust) Add(c *x509.Certificate) {
	if IsSelfSigned(c) {
		c = withImpliedConstraints(c)
		t.roots.AddCert(c)
	} else {
		t.intermediates.AddCert(c)
	}
	t.all.AddCert(c)
}

// Verify takes at least one certificate, and checks no host name. If OpenSSL accepts the certificates, it returns their chain up to
// the root. Otherwise the flaw says why OpenSSL refuses them, and the chain ends at any trusted certificate.
func (t *Trust) Verify(sent []*x509.Certificate, role Role) (chain []*x509.Certificate, flaw string, err error) {
	chains, err := role.chainsOf(sent, t.all, x509.NewCertPool())
	if err != nil {
		return nil, "", err
	}
	if at := slices.IndexFunc(chains, role.isFlawless); at >= 0 {
		return chains[at], "", nil
	}
	// Those chains end at the first certificate that cafile has. OpenSSL goes on to a root.
	rooted, err := role.chainsOf(sent, t.roots, t.intermediates.Clone())
	if err != nil {
		return chains[0], noRoot, nil
	}
	if at := slices.IndexFunc(rooted, role.isFlawless); at >= 0 {
		return rooted[at], "", nil
	}
	return chains[0], role.flawOfChain(rooted[0]), nil
}

// chainsOf adds the sent intermediates to the given ones.
func (r Role) chainsOf(sent []*x509.Certificate, roots, intermediates *x509.CertPool) ([][]*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: roots, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{r.usage}}
	for _, intermediate := range sent[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	return sent[0].Verify(options)
}

var netscapeTypeID = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}

func netscapeType(c *x509.Certificate) (bits asn1.BitString, isPresent bool) {
	for _, extension := range c.Extensions {
		if extension.Id.Equal(netscapeTypeID) {
			_, _ = asn1.Unmarshal(extension.Value, &bits) // a malformed one permits nothing
			return bits, true
		}
	}
	return bits, false
}

// IsSelfSigned goes by the names, the key IDs and the kind of the key. OpenSSL verifies no signature for that.
func IsSelfSigned(c *x509.Certificate) bool {
	return bytes.Equal(c.RawSubject, c.RawIssuer) && !namesOtherKey(c, c) && maySignWith(c.PublicKeyAlgorithm, c.SignatureAlgorithm)
}

func namesOtherKey(c, issuer *x509.Certificate) bool {
	return len(c.AuthorityKeyId) > 0 && len(issuer.SubjectKeyId) > 0 && !bytes.Equal(c.AuthorityKeyId, issuer.SubjectKeyId)
}

func maySignWith(key x509.PublicKeyAlgorithm, signature x509.SignatureAlgorithm) bool {
	switch signature {
	case x509.UnknownSignatureAlgorithm:
		return true
	case x509.ECDSAWithSHA1, x509.ECDSAWithSHA256, x509.ECDSAWithSHA384, x509.ECDSAWithSHA512:
		return key == x509.ECDSA
	case x509.PureEd25519:
		return key == x509.Ed25519
	}
	return key != x509.ECDSA && key != x509.Ed25519
}

// withImpliedConstraints makes an authority of a root without basic constraints, if another extension says that it is one.
// Without such an extension, it may be the certificate of one device, which must not vouch for others.
func withImpliedConstraints(root *x509.Certificate) *x509.Certificate {
	kinds, _ := netscapeType(root)
	signsCertificates := root.KeyUsage&x509.KeyUsageCertSign != 0 || kinds.At(netscapeAuthority) == 1
	if root.BasicConstraintsValid || !signsCertificates {
		return root
	}
	authority := *root
	authority.BasicConstraintsValid, authority.IsCA, authority.MaxPathLen = true, true, -1
	return &authority
}

// CanIssue reports whether a trusted certificate can vouch for others.
func CanIssue(c *x509.Certificate) bool { return c.Version < 3 || withImpliedConstraints(c).IsCA }

const noRoot = "cafile has no valid root for it"

func (r Role) isFlawless(chain []*x509.Certificate) bool { return r.flawOfChain(chain) == "" }

func (r Role) flawOfChain(chain []*x509.Certificate) string {
	own := chain[0]
	switch kinds, hasKinds := netscapeType(own); {
	case !IsSelfSigned(chain[len(chain)-1]):
		return noRoot
	case len(chain) > 1 && IsSelfSigned(own):
		return "it has the subject of its authority"
	case own.KeyUsage != 0 && own.KeyUsage&r.keyUsages == 0:
		return "its key usage lacks digitalSignature"
	case hasKinds && kinds.At(r.netscapeBit) == 0:
		return "its nsCertType lacks " + r.name
	}
	for i, c := range chain {
		if i > 0 && namesOtherKey(chain[i-1], c) {
			return "a key ID in its chain is not that of the issuer"
		}
		if len(c.ExtKeyUsage) > 0 && !slices.Contains(c.ExtKeyUsage, r.usage) {
			return "an extended key usage in its chain lacks " + r.name + "Auth"
		}
		if key, isRSA := c.PublicKey.(*rsa.PublicKey); isRSA && key.N.BitLen() < leastRSABits[r.level] {
			return fmt.Sprintf("an RSA key in its chain has only %d bits", key.N.BitLen())
		}
	}
	return ""
}
