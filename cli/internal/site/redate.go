package site

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"slices"
)

// Release 0.5 dated its certificates from 1969-12-31, and Firefox and rustls refuse a date before 1970. A plan signs
// such a certificate again with only its date and its serial number changed. The keys, the names and the key identifiers
// stay, so the old and the new authority each verify both the old and the new certificates. Thus the files may change
// in any order, here, on the machines, in invitations and at the clients.

// misdated is a file whose first certificate was issued by this package with a date before 1970.
type misdated struct {
	member      string // "" for the authority
	path        string
	certificate *x509.Certificate
}

// findMisdated leaves out the operator's own certificates, and files that it cannot read. The plan reports those.
func (s *Site) findMisdated() (found []misdated) {
	t, err := s.readTrust()
	if err != nil || !s.Secure {
		return nil
	}
	authority := t.signer
	add := func(member, path string) {
		chain, err := readCertificates(path)
		if err == nil && chain[0].NotBefore.Before(validFrom) && chain[0].CheckSignatureFrom(authority) == nil {
			found = append(found, misdated{member, path, chain[0]})
		}
	}
	if slices.Contains(authority.Subject.Organization, authorityOrganization) {
		add("", s.path(AuthorityFile))
	}
	for _, m := range s.Members {
		own, _ := s.settingsOf(m)
		if own.ownsCertFile {
			add(m.Name, m.path(CertFile))
		}
	}
	return found
}

// planDates returns a step for each misdated certificate that the other steps do not replace. Without the authority's
// key it returns none, because such a site must still be able to deploy. [Site.Warn] reports that.
func (s *Site) planDates(others []Step) (steps []Step, err error) {
	signer, err := s.loadAuthority()
	if err != nil {
		return nil, nil
	}
	for _, old := range s.findMisdated() {
		if slices.ContainsFunc(others, func(step Step) bool { return step.writes(old.path) }) {
			continue
		}
		renewed, err := old.redate(&signer)
		if err != nil {
			return nil, fmt.Errorf("renew %s: %w", old.path, err)
		}
		text := fmt.Sprintf("renew %s with the same key and names, because Firefox and Rust clients refuse its date of 1969", old.path)
		steps = append(steps, Step{Member: old.member, Shared: old.member == "", Text: text, files: []file{renewed}})
	}
	return steps, nil
}

// redate returns the file with a new first certificate. The rest stays, such as authorities that the operator has added.
func (m misdated) redate(signer *tls.Certificate) (file, error) {
	text, err := os.ReadFile(m.path)
	if err != nil {
		return file{}, err
	}
	template := *m.certificate
	template.NotBefore = validFrom
	template.SerialNumber = nil // draws a new number; Firefox refuses two certificates with one issuer and number
	certificate, err := x509.CreateCertificate(rand.Reader, &template, signer.Leaf, template.PublicKey, signer.PrivateKey)
	if err != nil {
		return file{}, err
	}
	before, _, _ := bytes.Cut(text, []byte("-----BEGIN"))
	_, after := pem.Decode(text)
	return file{path: m.path, content: slices.Concat(before, encodeCertificate(certificate), after), mode: public}, nil
}

// warnOfDates prints a line if certificates need a new date that a plan cannot give them.
func (s *Site) warnOfDates(out io.Writer) {
	_, err := s.loadAuthority()
	if err != nil && len(s.findMisdated()) > 0 {
		fmt.Fprintf(out, "warning: Firefox and Rust clients refuse this site's certificates, which are dated 1969; "+
			"to renew them, put the authority's key into %s and deploy: %v\n", s.authorityKey(), err)
	}
}
