package mosquitto

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// farHost is the name under which a bridge dials. In these tests, a chain's device is the far broker.
const farHost = "localhost"

func named(commonName, address string, dnsNames ...string) trait {
	return trait{fmt.Sprintf("CN=%s IP=%s DNS=%s", commonName, address, dnsNames), func(c *chain) {
		c.device.Subject.CommonName, c.device.DNSNames = commonName, dnsNames
		if address != "" {
			c.device.IPAddresses = []net.IP{net.ParseIP(address)}
		}
	}}
}

func withCommonNames(first, second string) trait {
	return trait{"CN=" + first + ",CN=" + second, func(c *chain) {
		id := []int{2, 5, 4, 3}
		c.device.Subject.ExtraNames = []pkix.AttributeTypeAndValue{{Type: id, Value: first}, {Type: id, Value: second}}
	}}
}

// passesGo reports whether a client with Go's defaults accepts a far broker.
func (c *chain) passesGo(t *testing.T, host string) bool {
	options := x509.VerifyOptions{DNSName: host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM([]byte(c.caFile()))
	for _, sent := range c.sent[1:] {
		options.Intermediates.AppendCertsFromPEM([]byte(pemOf("CERTIFICATE", sent.signed)))
	}
	leaf, err := x509.ParseCertificate(c.sent[0].signed)
	must(t, err)
	_, err = leaf.Verify(options)
	return err == nil
}

// farCase is a far broker and the block that dials it.
type farCase struct {
	*chain
	host       string
	isInsecure bool
}

// listen returns the block. The channel tells whether its bridge has spoken after its first handshake.
func (c farCase) listen(t *testing.T) (block string, accepts <-chan bool) {
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{c.presented()}})
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	verdict := make(chan bool, 1)
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		context.AfterFunc(t.Context(), func() { conn.Close() })
		_, err = conn.Read(make([]byte, 1))
		verdict <- err == nil
	}()
	caFile := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(caFile, []byte(c.caFile()), 0o600))
	port := listener.Addr().(*net.TCPAddr).Port
	return fmt.Sprintf("connection b%d\naddress %s:%[1]d\ntopic b%[1]d out 1\nnotifications false\nbridge_cafile %[3]s\nbridge_insecure %t\n",
		port, c.host, caFile, c.isInsecure), verdict
}

func acceptedBy(t *testing.T, run func(t *testing.T, settings, address string), cases []farCase) (accepted []bool) {
	address := servers.Address(t)
	settings := listenerAt(address) + "allow_anonymous true\n"
	var verdicts []<-chan bool
	for _, c := range cases {
		block, verdict := c.listen(t)
		settings, verdicts = settings+block, append(verdicts, verdict)
	}
	run(t, settings, address)
	for i, verdict := range verdicts {
		select {
		case accepts := <-verdict:
			accepted = append(accepted, accepts)
		case <-time.After(servers.Timeout):
			t.Fatalf("the handshake with %q has no end", cases[i].traits)
		}
	}
	return accepted
}

func TestABlockAcceptsAFarCertificateOnlyIfMosquittoOrGoDoes(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var cases []farCase
	for _, host := range []string{farHost, "127.0.0.1"} {
		for _, names := range []trait{
			named(host, ""), named("other", ""), named(host, "127.0.0.2"), named("other", "127.0.0.1"), named("other", "127.0.0.2"),
			named(host, "", "other"), named(host, "127.0.0.2", "other"), named("other", "", "other", host),
			withCommonNames(host, "other"), withCommonNames("other", host),
		} {
			cases = append(cases, farCase{chain: newChain(t, names, rootWithOnlyAKeyUsage), host: host})
		}
	}
	constrained := trait{"a constrained root above a trusted intermediate", func(c *chain) {
		c.root.PermittedDNSDomains = []string{"b.example"}
		c.issuer, c.trusted = c.intermediate, []*draft{c.root, c.intermediate}
	}}
	cases = append(cases, farCase{chain: newChain(t, named("127.0.0.1", "127.0.0.2"), constrained), host: "127.0.0.1"})
	encrypts := trait{"a key usage for data", func(c *chain) { c.device.KeyUsage = x509.KeyUsageDataEncipherment }}
	for _, other := range append(slices.Clone(traits), encrypts) {
		cases = append(cases,
			farCase{chain: newChain(t, named(farHost, "127.0.0.1"), other), host: farHost},
			farCase{chain: newChain(t, named("other", "", farHost), rootWithOnlyAKeyUsage, other), host: farHost},
			farCase{chain: newChain(t, other), host: farHost, isInsecure: true})
	}
	theirs, ours := acceptedBy(t, runMosquitto, cases), acceptedBy(t, runHoldfast, cases)
	if !slices.Contains(theirs, true) || !slices.Contains(theirs, false) {
		t.Error("Mosquitto treats all certificates alike")
	}
	for i, c := range cases {
		checked := c.host
		if c.isInsecure {
			checked = ""
		}
		if byGo := c.passesGo(t, checked); ours[i] != (theirs[i] || byGo) {
			t.Errorf("%q as %q: Mosquitto accepts it: %t, Go: %t, Holdfast: %t", c.traits, checked, theirs[i], byGo, ours[i])
		}
	}
}
