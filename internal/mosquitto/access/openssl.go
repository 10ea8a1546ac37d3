package access

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"

	"holdfast/internal/mosquitto/conf"
)

// Mosquitto leaves certificates to OpenSSL. This file has the rules in which OpenSSL 3, at its security level 2, differs from package x509.

const leastRSABits = 2048

// The bits of the extension nsCertType.
const (
	netscapeClient    = 0
	netscapeAuthority = 5
)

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

// isSelfSigned goes by the names, the key IDs and the kind of the key. OpenSSL verifies no signature for that.
func isSelfSigned(c *x509.Certificate) bool {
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

// flawOf takes the verified chains of a device. It returns why OpenSSL refuses them, or "".
func (t *trust) flawOf(sent []*x509.Certificate, chains [][]*x509.Certificate) string {
	isFlawless := func(chain []*x509.Certificate) bool { return flawOfChain(chain) == "" }
	if slices.ContainsFunc(chains, isFlawless) {
		return ""
	}
	// Those chains end at the first certificate that cafile has. OpenSSL goes on to a root.
	chains, err := chainsOf(sent, t.roots, t.intermediates.Clone())
	switch {
	case err != nil:
		return noRoot
	case slices.ContainsFunc(chains, isFlawless):
		return ""
	}
	return flawOfChain(chains[0])
}

const noRoot = "cafile has no valid root for it"

func flawOfChain(chain []*x509.Certificate) string {
	own := chain[0]
	switch kinds, hasKinds := netscapeType(own); {
	case !isSelfSigned(chain[len(chain)-1]):
		return noRoot
	case len(chain) > 1 && isSelfSigned(own):
		return "it has the subject of its authority"
	case own.KeyUsage != 0 && own.KeyUsage&(x509.KeyUsageDigitalSignature|x509.KeyUsageKeyAgreement) == 0:
		return "its key usage lacks digitalSignature"
	case hasKinds && kinds.At(netscapeClient) == 0:
		return "its nsCertType lacks client"
	}
	for i, c := range chain {
		if i > 0 && namesOtherKey(chain[i-1], c) {
			return "a key ID in its chain is not that of the issuer"
		}
		if len(c.ExtKeyUsage) > 0 && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth) {
			return "an extended key usage in its chain lacks clientAuth"
		}
		if key, isRSA := c.PublicKey.(*rsa.PublicKey); isRSA && key.N.BitLen() < leastRSABits {
			return fmt.Sprintf("an RSA key in its chain has only %d bits", key.N.BitLen())
		}
	}
	return ""
}

// noteAuthorities names what the certificates of devices will meet at a listener.
func (ld *loader) noteAuthorities(settings *conf.TLS, authorities []*x509.Certificate) {
	line := settings.CAFile
	if !line.IsSet() {
		line = settings.CAPath
	}
	canIssue := func(c *x509.Certificate) bool { return c.Version < 3 || withImpliedConstraints(c).IsCA }
	switch {
	case !slices.ContainsFunc(authorities, isSelfSigned):
		ld.warn(line.Problemf("%s has no root certificate that Holdfast can read, so strict_certificates admits nobody; add the root", line.Key))
	case !slices.ContainsFunc(authorities, canIssue):
		ld.warn(line.Problemf("%s has no authority, so only its own certificates get in; an authority needs basicConstraints=CA:TRUE", line.Key))
	}
	if slices.ContainsFunc(authorities, func(c *x509.Certificate) bool { return len(c.UnhandledCriticalExtensions) > 0 }) {
		ld.warn(line.Problemf("an authority in %s has a critical extension that Holdfast cannot check, such as a constraint on directory names, "+
			"so its devices cannot log in; issue it again without that extension", line.Key))
	}
	// A device's certificate is not among the files, but it is usually signed like its authority.
	oldHashes := []x509.SignatureAlgorithm{x509.MD5WithRSA, x509.SHA1WithRSA, x509.ECDSAWithSHA1}
	if slices.ContainsFunc(authorities, func(c *x509.Certificate) bool { return slices.Contains(oldHashes, c.SignatureAlgorithm) }) {
		ld.differ(line.Problemf("an authority is signed with SHA-1 or MD5; a device whose own certificate is signed so needs a new one"))
	}
	if !ld.options.StrictCertificates {
		ld.differ(line.Problemf("some certificates get in that Mosquitto refuses, such as RSA with 1024 bits; the log and the status " +
			"name their devices; to refuse them, set strict_certificates = true in [mqtt]"))
	}
}
