package config

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"strings"
	"testing"
	"time"
)

func TestASiteIgnoresOnlyThatACertificateIsNotValidYet(t *testing.T) {
	year := func(y int) time.Time { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC) }
	type signer struct {
		certificate *x509.Certificate
		key         *ecdsa.PrivateKey
	}
	issue := func(by *signer, template x509.Certificate) *signer {
		key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if by == nil {
			template.IsCA, template.BasicConstraintsValid = true, true
			by = &signer{&template, key}
		}
		der, err := x509.CreateCertificate(rand.Reader, &template, by.certificate, key.Public(), by.key)
		if err != nil {
			t.Fatal(err)
		}
		certificate, _ := x509.ParseCertificate(der)
		return &signer{certificate, key}
	}
	own, other := issue(nil, x509.Certificate{NotBefore: year(2020), NotAfter: year(2050)}), issue(nil, x509.Certificate{NotBefore: year(2020), NotAfter: year(2050)})
	between := issue(own, x509.Certificate{NotBefore: year(2026), NotAfter: year(2040), IsCA: true, BasicConstraintsValid: true})
	authorities := x509.NewCertPool()
	authorities.AddCert(own.certificate)
	for _, c := range []struct {
		name  string
		by    *signer
		host  string
		clock int
		want  string
	}{
		{"in 1970", own, "hub", 1970, ""},
		{"in 1970, with an intermediate that begins last", between, "hub", 1970, ""},
		{"today", own, "hub", 2027, ""},
		{"another authority", other, "hub", 1970, "unknown authority"},
		{"another host of the authority", own, "printer", 1970, "covers none of hub"},
		{"expired", own, "hub", 2031, "expired"},
	} {
		leaf := issue(c.by, x509.Certificate{NotBefore: year(2025), NotAfter: year(2030), DNSNames: []string{c.host}})
		err := verifyHub([]*x509.Certificate{leaf.certificate, c.by.certificate}, authorities, []string{"hub"}, year(c.clock))
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}
