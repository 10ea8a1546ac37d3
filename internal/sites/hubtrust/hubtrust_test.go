package hubtrust

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"

	"holdfast/internal/sites/sitelink"
)

// certify returns an authority if there are no hosts. Without a signer, it signs itself.
func certify(t *testing.T, signer *tls.Certificate, hosts ...string) *tls.Certificate {
	public, key, _ := ed25519.GenerateKey(rand.Reader)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "office"}, DNSNames: hosts, IsCA: hosts == nil, BasicConstraintsValid: true}
	if hosts != nil {
		template.Subject.CommonName = hosts[0]
	}
	if signer == nil {
		signer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, signer.Leaf, public, signer.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Leaf: leaf, PrivateKey: key}
}

func TestOnlyASitesReportClearsAChangeOfItsHub(t *testing.T) {
	old, own := certify(t, nil), certify(t, nil)
	intermediate := certify(t, own)
	id := func(authority *tls.Certificate) string {
		return sitelink.AuthorityID(authority.Leaf.RawSubjectPublicKeyInfo)
	}
	at := func(member, host, listen string, signer *tls.Certificate, covered string) Endpoint {
		return Endpoint{Member: member, Host: host, Listen: listen, Chain: []*x509.Certificate{certify(t, signer, covered).Leaf, signer.Leaf}}
	}
	dials := func(addresses ...string) Trust { return Trust{Authorities: []string{id(old)}, Addresses: addresses} }
	behindRouter := func(addresses ...string) Trust { return Trust{Addresses: addresses, CertificateHosts: []string{"a"}} }
	first := at("n1", "a", ":7522", old, "a")
	renewed, moved, otherPort := at("n1", "a", ":7522", old, "a"), at("n1", "b", ":7522", old, "b"), at("n1", "a", ":7599", old, "a")
	both := Trust{Authorities: []string{id(old), id(own)}}
	for name, c := range map[string]struct {
		after []Endpoint
		trust Trust
		want  string
	}{
		"a renewal":                         {[]Endpoint{renewed}, Trust{}, ""},
		"a further member":                  {[]Endpoint{first, at("n2", "b", ":7523", old, "b")}, Trust{}, ""},
		"an authority of the same name":     {[]Endpoint{at("n1", "a", ":7522", own, "a")}, dials("a:7522"), "trusts the authority"},
		"a reported authority":              {[]Endpoint{at("n1", "a", ":7522", own, "a")}, both, ""},
		"its intermediate":                  {[]Endpoint{at("n1", "a", ":7522", intermediate, "a")}, both, ""},
		"another name":                      {[]Endpoint{at("n1", "a", ":7522", old, "x")}, dials("a:7522"), "covers none of a;"},
		"another name, and no report":       {[]Endpoint{at("n1", "a", ":7522", old, "x")}, Trust{}, "no report"},
		"the name that the site dials":      {[]Endpoint{at("n1", "a", ":7522", old, "hub")}, behindRouter("hub:443"), ""},
		"a host":                            {[]Endpoint{moved}, dials("a:7522"), "dials only a:7522, and the hub moves to b:7522"},
		"a host, and no report":             {[]Endpoint{moved}, Trust{}, "no report"},
		"an announced host":                 {[]Endpoint{moved}, dials("a:7522", "b:7522"), ""},
		"a host behind a router":            {[]Endpoint{moved}, behindRouter("hub:443"), "covers none of a, hub;"},
		"an announced host behind it":       {[]Endpoint{moved}, behindRouter("hub:443", "b:7522"), ""},
		"a successor":                       {[]Endpoint{at("n2", "b", ":7522", old, "b")}, dials("a:7522"), "dials only"},
		"a port":                            {[]Endpoint{otherPort}, dials("a:7522"), "dials only"},
		"an announced port":                 {[]Endpoint{otherPort}, dials("a:7522", "a:7599"), ""},
		"a port behind a router":            {[]Endpoint{otherPort}, behindRouter("hub:7522"), "dials only"},
		"an announced port behind it":       {[]Endpoint{otherPort}, behindRouter("hub:7522", "hub:7599"), ""},
		"another interface":                 {[]Endpoint{at("n1", "a", "127.0.0.1:7522", old, "a")}, behindRouter("hub:7522"), "dials only"},
		"a site that is cut off already":    {[]Endpoint{renewed}, dials("a:1"), ""},
		"a certificate that is not at hand": {[]Endpoint{{Member: "n1", Host: "a", Listen: ":7522"}}, dials("a:7522"), ""},
	} {
		got := Change{Before: []Endpoint{first}, After: c.after, Authorities: []*x509.Certificate{old.Leaf, own.Leaf}}.CutsOff(c.trust)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	if both.TrustsIssuer([]*x509.Certificate{certify(t, certify(t, nil), "a").Leaf, own.Leaf}, nil) {
		t.Error("a trusted authority counts in a chain that it has not signed")
	}
}
