//lint:file-ignore SA1019 The successors of these functions refuse the lists of version 1, which `openssl ca -gencrl` still writes.

package access

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mosquitto/openssl"
	"holdfast/internal/mqtt/packet"
)

// trust verifies the certificates of devices.
type trust struct {
	authorities   *openssl.Trust
	securityLevel int
	lists         []*revocations // empty without crlfile
}

type revocations struct {
	list    *pkix.CertificateList
	serials map[string]bool
	signers sync.Map // whether a verified authority has signed the list, by its public key
}

func (ld *loader) loadTrust(settings *conf.TLS, authorities []*x509.Certificate) *trust {
	t := &trust{authorities: openssl.NewTrust(x509.NewCertPool()), securityLevel: securityLevel(settings.Ciphers)}
	for _, authority := range authorities {
		t.authorities.Add(authority)
	}
	ld.noteAuthorities(settings, authorities)
	if !settings.CAFile.IsSet() && len(settings.CAPath.Paths) == 0 {
		ld.refuse(settings.CAPath.Problemf("capath has no authority; run `openssl rehash` on that directory"))
	}
	for _, der := range ld.blocks(settings.CRLFile, "X509 CRL") {
		list, err := x509.ParseDERCRL(der)
		if err != nil {
			ld.refuse(settings.CRLFile.Problemf("crlfile: %v", err))
			continue
		}
		r := &revocations{list: list, serials: map[string]bool{}}
		for _, revoked := range list.TBSCertList.RevokedCertificates {
			r.serials[revoked.SerialNumber.String()] = true
		}
		if r.hasExpired() {
			ld.warn(settings.CRLFile.Problemf("%v", errExpiredList))
		}
		t.lists = append(t.lists, r)
	}
	return t
}

// noteAuthorities names what the certificates of devices will meet at a listener.
func (ld *loader) noteAuthorities(settings *conf.TLS, authorities []*x509.Certificate) {
	line := settings.CAFile
	if !line.IsSet() {
		line = settings.CAPath
	}
	switch {
	case !slices.ContainsFunc(authorities, openssl.IsSelfSigned):
		problem := line.Problemf("%s has no root certificate that Holdfast can read, so no device gets in; add the root", line.Key)
		ld.warn(problem)
		ld.rules.MissingRoots = withProblem(ld.rules.MissingRoots, problem)
	case !slices.ContainsFunc(authorities, openssl.CanIssue):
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
}

var errExpiredList = errors.New("the list in crlfile has expired, so all certificates of its authority are refused; renew it, and reload")

func (r *revocations) hasExpired() bool {
	end := r.list.TBSCertList.NextUpdate
	return !end.IsZero() && time.Now().After(end)
}

func (r *revocations) isOf(issuer *x509.Certificate) bool {
	key := string(issuer.RawSubjectPublicKeyInfo)
	hasSigned, isKnown := r.signers.Load(key)
	if !isKnown {
		hasSigned = issuer.CheckCRLSignature(r.list) == nil
		r.signers.Store(key, hasSigned)
	}
	return hasSigned.(bool)
}

// RevocationsEnd returns when the first list of crlfile expires, or the zero time.
func (l *Listener) RevocationsEnd() (first time.Time) {
	if l.trust == nil {
		return first
	}
	for _, r := range l.trust.lists {
		if end := r.list.TBSCertList.NextUpdate; !end.IsZero() && (first.IsZero() || end.Before(first)) {
			first = end
		}
	}
	return first
}

func (t *trust) verify(sent []*x509.Certificate) error {
	if len(sent) == 0 {
		return errors.New("the device has sent no certificate")
	}
	chain, flaw, err := t.authorities.Verify(sent, openssl.Client.AtSecurityLevel(t.securityLevel))
	if err != nil {
		return err
	}
	if flaw != "" {
		return errors.New("the device's certificate is refused, as by Mosquitto: " + flaw)
	}
	return t.checkRevocation(chain)
}

func (t *trust) checkRevocation(chain []*x509.Certificate) error {
	if len(t.lists) == 0 {
		return nil
	}
	// As in Mosquitto, the issuer of the device's own certificate must have a valid list.
	issuer := chain[min(1, len(chain)-1)]
	err := errors.New("crlfile has no list from the issuer of the device's certificate")
	for _, r := range t.lists {
		switch {
		case !r.isOf(issuer):
		case r.serials[chain[0].SerialNumber.String()]:
			return errors.New("the device's certificate is revoked")
		case !r.hasExpired():
			err = nil
		case err != nil:
			err = errExpiredList
		}
	}
	return err
}

// attributeNames are those that OpenSSL prints.
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.4": "SN", "2.5.4.5": "serialNumber", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "street",
	"2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.12": "title", "2.5.4.13": "description", "2.5.4.17": "postalCode", "2.5.4.41": "name",
	"2.5.4.42": "GN", "2.5.4.46": "dnQualifier", "1.2.840.113549.1.9.1": "emailAddress",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

func (l *Listener) userOf(certificate *x509.Certificate) (string, error) {
	if !l.TLS.IdentityIsUser {
		return subjectOf(certificate)
	}
	// Mosquitto takes the first common name, and Subject.CommonName is the last.
	names := certificate.Subject.Names
	at := slices.IndexFunc(names, func(a pkix.AttributeTypeAndValue) bool { return attributeNames[a.Type.String()] == "CN" })
	if at >= 0 {
		if name, _ := names[at].Value.(string); name != "" && packet.IsString([]byte(name)) {
			return name, nil
		}
	}
	return "", errors.New("the device's certificate has no usable common name")
}

// subjectOf writes a subject as `openssl x509 -nameopt RFC2253` does.
func subjectOf(certificate *x509.Certificate) (string, error) {
	var sets pkix.RDNSequence
	_, err := asn1.Unmarshal(certificate.RawSubject, &sets)
	if err != nil || len(certificate.Subject.Names) == 0 {
		return "", errors.New("the device's certificate has no usable subject")
	}
	var parts []string
	for _, set := range slices.Backward(sets) {
		var pairs []string
		for _, attribute := range slices.Backward(set) {
			name := attributeNames[attribute.Type.String()]
			value, isText := attribute.Value.(string)
			if name == "" || !isText { // under another spelling, the user would escape its denials
				return "", fmt.Errorf("the subject of the device's certificate has the unknown attribute %s", attribute.Type)
			}
			pairs = append(pairs, name+"="+escapeAttribute(value))
		}
		parts = append(parts, strings.Join(pairs, "+"))
	}
	return strings.Join(parts, ","), nil
}

func escapeAttribute(value string) string {
	var text []byte
	for i, c := range []byte(value) {
		switch isAtEdge := i == 0 || i == len(value)-1; {
		case c < ' ' || c > '~':
			text = fmt.Appendf(text, `\%02X`, c)
		case strings.IndexByte(`,+"\<>;`, c) >= 0, c == ' ' && isAtEdge, c == '#' && i == 0:
			text = append(text, '\\', c)
		default:
			text = append(text, c)
		}
	}
	return string(text)
}
