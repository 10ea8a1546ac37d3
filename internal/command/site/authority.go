package site

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"
)

// A site may have wrong clocks and nobody on call, and an expired certificate would lock out all its clients. So
// certificates are valid from 1970, the date of a machine without a clock, and they outlast the machines. Expiry
// would be a poor way to withdraw a stolen key anyway. That takes a new authority.
const (
	authorityYears = 100
	memberYears    = 20
	renewalYears   = 5 // before its end, a member's certificate is replaced
)

// validFrom is the earliest date that Firefox and rustls accept. Apple's limit of 825 days does not apply to a
// certificate from before July 2019.
var validFrom = time.Unix(0, 0)

// authorityOrganization tells an authority of this package from the operator's own.
const authorityOrganization = "Holdfast authority"

// loopbackHosts are in every certificate, for commands that run on the machine or through a tunnel.
var loopbackHosts = []string{"localhost", "127.0.0.1", "::1"}

func (s *Site) authorityKey() string { return s.path(AuthorityDir, "ca.key") }

func (s *Site) loadAuthority() (tls.Certificate, error) {
	return tls.LoadX509KeyPair(s.path(AuthorityFile), s.authorityKey())
}

// newAuthority returns the files of a new authority.
func (s *Site) newAuthority(now time.Time) ([]file, error) {
	return certify(s.path(AuthorityFile), s.authorityKey(), nil, &x509.Certificate{
		Subject:  pkix.Name{CommonName: s.Cluster, Organization: []string{authorityOrganization}},
		NotAfter: now.AddDate(authorityYears, 0, 0),
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA:     true, MaxPathLenZero: true,
	})
}

// issue returns the files of a new key and certificate for a member.
func (s *Site) issue(m Member, hosts []string, now time.Time) ([]file, error) {
	authority, err := s.loadAuthority()
	if err != nil {
		return nil, fmt.Errorf("member %s needs a new certificate, and that needs %s with its key %s: %w", m.Name, s.path(AuthorityFile), s.authorityKey(), err)
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: m.Name, Organization: []string{s.Cluster}},
		NotAfter:    now.AddDate(memberYears, 0, 0),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(hosts, loopbackHosts)))) {
		if ip, err := netip.ParseAddr(host); err == nil {
			template.IPAddresses = append(template.IPAddresses, ip.AsSlice())
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	files, err := certify(m.path(CertFile), m.path(KeyFile), &authority, template)
	if err != nil {
		return nil, fmt.Errorf("make a certificate for member %s: %w", m.Name, err)
	}
	return files, nil
}

// certify makes a key and its certificate. Without a signer, the certificate signs itself.
func certify(certFile, keyFile string, signer *tls.Certificate, template *x509.Certificate) ([]file, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	if signer == nil {
		signer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore, template.BasicConstraintsValid = validFrom, true
	certificate, err := x509.CreateCertificate(rand.Reader, template, signer.Leaf, key.Public(), signer.PrivateKey)
	if err != nil {
		return nil, err
	}
	encoded, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return []file{
		{path: keyFile, content: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encoded}), mode: private},
		{path: certFile, content: encodeCertificate(certificate), mode: public},
	}, nil
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// renewalReason says why a member needs a new certificate, or returns "". A certificate from another authority is the
// operator's own, and is never replaced.
func (s *Site) renewalReason(m Member, hosts []string, now time.Time) (string, error) {
	if !exists(m.path(CertFile)) {
		return "it has none", nil
	}
	certificate, err := readCertificate(m.path(CertFile))
	if err != nil {
		return "", fmt.Errorf("%w; delete the file to get a new certificate", err)
	}
	authority, err := readCertificate(s.path(AuthorityFile))
	if err != nil {
		return "", err
	}
	if certificate.CheckSignatureFrom(authority) != nil {
		return "", nil
	}
	if _, err := tls.LoadX509KeyPair(m.path(CertFile), m.path(KeyFile)); err != nil {
		return "the present one lacks its key", nil
	}
	for _, host := range hosts {
		if certificate.VerifyHostname(host) != nil {
			return "the present one does not cover " + host, nil
		}
	}
	if certificate.NotAfter.Before(now.AddDate(renewalYears, 0, 0)) {
		return "the present one ends on " + certificate.NotAfter.Format(time.DateOnly), nil
	}
	return "", nil
}

// readCertificate returns the first certificate of a file.
func readCertificate(path string) (*x509.Certificate, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s has no certificate in PEM form", path)
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return certificate, nil
}
