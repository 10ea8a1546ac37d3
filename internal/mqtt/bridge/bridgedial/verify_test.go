package bridgedial

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
	"time"

	"holdfast/internal/mosquitto/openssl"
)

func TestACommonNameCountsOnlyWithoutADNSNameAndInAVerifiedChain(t *testing.T) {
	type setup struct {
		leaf, authority x509.Certificate
		host            string
		isTable         bool
		isUntrusted     bool
	}
	for name, c := range map[string]struct {
		edit     func(*setup)
		connects bool
	}{
		"an address":              {func(*setup) {}, true},
		"a host name":             {func(s *setup) { s.host, s.leaf.Subject.CommonName = "localhost", "LocalHost" }, true},
		"an alternative name":     {func(s *setup) { s.host, s.leaf.DNSNames = "localhost", []string{"localhost"} }, true},
		"beside an email address": {func(s *setup) { s.leaf.EmailAddresses = []string{"a@b.example"} }, true},

		"another host":            {edit: func(s *setup) { s.host = "localhost" }},
		"beside a DNS name":       {edit: func(s *setup) { s.leaf.DNSNames = []string{"b.example"} }},
		"an expired certificate":  {edit: func(s *setup) { s.leaf.NotAfter = time.Now().AddDate(0, 0, -1) }},
		"a client's certificate":  {edit: func(s *setup) { s.leaf.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }},
		"a constrained authority": {edit: func(s *setup) { s.authority.PermittedDNSDomains = []string{"b.example"} }},
		"an unknown authority":    {edit: func(s *setup) { s.isUntrusted = true }},
		"a table":                 {edit: func(s *setup) { s.isTable = true }},
	} {
		end := time.Now().AddDate(1, 0, 0)
		s := setup{
			leaf:      x509.Certificate{Subject: pkix.Name{CommonName: "127.0.0.1"}, NotAfter: end},
			authority: x509.Certificate{Subject: pkix.Name{CommonName: "authority"}, NotAfter: end, IsCA: true, BasicConstraintsValid: true},
			host:      "127.0.0.1",
		}
		c.edit(&s)
		key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
		sign := func(c *x509.Certificate) []byte {
			return must(x509.CreateCertificate(rand.Reader, c, &s.authority, key.Public(), key))
		}
		dialer := Dialer{TLS: &tls.Config{RootCAs: x509.NewCertPool()}}
		trust := openssl.NewTrust(dialer.TLS.RootCAs)
		if !s.isTable {
			dialer.BlockRule = &BlockRule{Trust: trust}
		}
		if !s.isUntrusted {
			authority := must(x509.ParseCertificate(sign(&s.authority)))
			dialer.TLS.RootCAs.AddCert(authority)
			trust.Add(authority)
		}
		port := serveHandshake(t, tls.Certificate{Certificate: [][]byte{sign(&s.leaf)}, PrivateKey: key})
		_, err := dialer.connect(t.Context(), net.JoinHostPort(s.host, port))
		if (err == nil) != c.connects {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestAWildcardCoversOneLabelOfAHostName(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"*.B.example", "a.b.example"}: true, {"*.example", "a.b.example"}: false, {"*.example", "example"}: false,
		{"*.", "example"}: false, {"*.0.0.1", "127.0.0.1"}: false, {"\u212a.example", "k.example"}: false,
	} {
		if got := covers(pair[0], pair[1]); got != want {
			t.Errorf("%q covers %q: %t", pair[0], pair[1], got)
		}
	}
}

func serveHandshake(t *testing.T, certificate tls.Certificate) (port string) {
	listener := must(tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{certificate}}))
	t.Cleanup(func() { listener.Close() })
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			_ = conn.(*tls.Conn).Handshake() // the client reports a failure
			conn.Close()
		}
	}()
	_, port, _ = net.SplitHostPort(listener.Addr().String())
	return port
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
