package mosquitto

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	cryptorand "crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
)

// draft is a certificate before and after it is signed.
type draft struct {
	x509.Certificate
	hasShortKey bool
	key         crypto.Signer
	signed      []byte
}

func newDraft(name string, isAuthority bool) *draft {
	return &draft{Certificate: x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		BasicConstraintsValid: isAuthority, IsCA: isAuthority,
	}}
}

func (d *draft) sign(t *testing.T, issuer *draft) {
	var err error
	if d.hasShortKey {
		d.key, err = rsa.GenerateKey(cryptorand.Reader, 1024)
	} else {
		d.key, err = ecdsa.GenerateKey(elliptic.P256(), cryptorand.Reader)
	}
	must(t, err)
	d.signed, err = x509.CreateCertificate(cryptorand.Reader, &d.Certificate, &issuer.Certificate, d.key.Public(), issuer.key)
	must(t, err)
}

func (d *draft) setNetscapeType(bits byte) {
	d.ExtraExtensions = []pkix.Extension{{Id: []int{2, 16, 840, 1, 113730, 1, 1}, Value: []byte{3, 2, 0, bits}}}
}

func (d *draft) dropConstraints() { d.BasicConstraintsValid, d.IsCA = false, false }

// chain has the certificates of one listener and its device.
type chain struct {
	root, intermediate, device *draft
	issuer                     *draft // of the device
	trusted, sent              []*draft
	traits                     []string
	ciphers                    string // of the listener
}

func newChain(t *testing.T, chosen ...trait) *chain {
	c := &chain{root: newDraft("root", true), intermediate: newDraft("intermediate", true), device: newDraft("pump", false)}
	c.issuer, c.trusted, c.sent = c.root, []*draft{c.root}, []*draft{c.device}
	for _, trait := range chosen {
		trait.apply(c)
		c.traits = append(c.traits, trait.name)
	}
	c.root.sign(t, c.root)
	c.intermediate.sign(t, c.root)
	c.device.sign(t, c.issuer)
	return c
}

func (c *chain) caFile() (text string) {
	for _, authority := range c.trusted {
		text += pemOf("CERTIFICATE", authority.signed)
	}
	return text
}

func (c *chain) presented() tls.Certificate {
	certificate := tls.Certificate{PrivateKey: c.sent[0].key}
	for _, sent := range c.sent {
		certificate.Certificate = append(certificate.Certificate, sent.signed)
	}
	return certificate
}

// trait changes a plain chain, in which the root has signed the device.
type trait struct {
	name  string
	apply func(*chain)
}

// flaws are the traits that Go accepts, and Mosquitto refuses.
var flaws = []trait{
	{"a key usage without signing", func(c *chain) { c.device.KeyUsage = x509.KeyUsageKeyEncipherment }},
	{"nsCertType=server", func(c *chain) { c.device.setNetscapeType(0x40) }},
	{"anyExtendedKeyUsage", func(c *chain) { c.device.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageAny} }},
	{"a short key", func(c *chain) { c.device.hasShortKey = true }},
	{"the intermediate's own", func(c *chain) { c.sent, c.intermediate.KeyUsage = []*draft{c.intermediate}, x509.KeyUsageCertSign }},
	{"the authority's subject", func(c *chain) { c.device.Subject = c.issuer.Subject }},
	{"no root", func(c *chain) { c.issuer, c.trusted = c.intermediate, []*draft{c.intermediate} }},
}

var rootWithOnlyAKeyUsage = trait{"a root with only a key usage", func(c *chain) { c.root.dropConstraints(); c.root.KeyUsage = x509.KeyUsageCertSign }}

var shortKeyAtLevel1 = trait{"a short key at level 1", func(c *chain) { c.device.hasShortKey, c.ciphers = true, "DEFAULT@SECLEVEL=1" }}

var traits = slices.Concat(flaws, []trait{
	rootWithOnlyAKeyUsage,
	shortKeyAtLevel1,
	{"a short root at level 0", func(c *chain) { c.root.hasShortKey, c.ciphers = true, "DEFAULT:@SECLEVEL=0" }},
	{"a short key at level 2", func(c *chain) { c.device.hasShortKey, c.ciphers = true, "DEFAULT:@SECLEVEL=1:@SECLEVEL=2" }},
	{"a root with only nsCertType", func(c *chain) { c.root.dropConstraints(); c.root.setNetscapeType(0x04) }},
	{"a root without constraints", func(c *chain) { c.root.dropConstraints() }},
	{"a root that is no authority", func(c *chain) { c.root.IsCA = false }},
	{"a root with a short key", func(c *chain) { c.root.hasShortKey = true }},
	{"a root for any use", func(c *chain) { c.root.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageAny} }},
	{"an expired root", func(c *chain) { c.root.NotAfter = time.Now().Add(-time.Minute) }},
	{"a sent intermediate", func(c *chain) { c.issuer, c.sent = c.intermediate, []*draft{c.device, c.intermediate} }},
	{"a trusted intermediate", func(c *chain) { c.issuer, c.trusted = c.intermediate, []*draft{c.root, c.intermediate} }},
	{"an intermediate without constraints", func(c *chain) { c.intermediate.dropConstraints(); c.intermediate.KeyUsage = x509.KeyUsageCertSign }},
	{"the intermediate as a device", func(c *chain) { c.sent = []*draft{c.intermediate} }},
	{"the root as a device", func(c *chain) { c.sent = []*draft{c.root} }},
	{"a trusted device", func(c *chain) { c.trusted = slices.Insert(c.trusted, 0, c.device) }}, // of equal subjects, OpenSSL tries only the first
	{"a self-signed device", func(c *chain) { c.issuer = c.device }},
	{"a key usage for signing", func(c *chain) { c.device.KeyUsage = x509.KeyUsageDigitalSignature }},
	{"a key usage for agreements", func(c *chain) { c.device.KeyUsage = x509.KeyUsageKeyAgreement }},
	{"nsCertType=client", func(c *chain) { c.device.setNetscapeType(0x80) }},
	{"clientAuth", func(c *chain) { c.device.ExtKeyUsage = append(c.device.ExtKeyUsage, x509.ExtKeyUsageClientAuth) }},
	{"serverAuth", func(c *chain) { c.device.ExtKeyUsage = append(c.device.ExtKeyUsage, x509.ExtKeyUsageServerAuth) }},
	{"a wrong key ID", func(c *chain) { c.device.AuthorityKeyId = []byte{3} }},
	{"key IDs", func(c *chain) {
		c.device.SubjectKeyId, c.device.AuthorityKeyId, c.issuer.SubjectKeyId = []byte{1}, []byte{2}, []byte{2}
	}},
})

func pemOf(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

// tlsDevice has a listener of its own.
type tlsDevice struct {
	traits      []string
	settings    string // of the listener
	certificate tls.Certificate
}

// newTLSDevice writes the files of the listener beside the node's configuration.
func newTLSDevice(t *testing.T, n *inprocess.Node, chosen ...trait) *tlsDevice {
	d := &tlsDevice{settings: "require_certificate true\nuse_identity_as_username true\n"}
	c := newChain(t, chosen...)
	d.traits, d.certificate = c.traits, c.presented()
	if c.ciphers != "" {
		d.settings += "ciphers " + c.ciphers + "\n"
	}
	broker := newDraft("broker", false)
	broker.sign(t, broker)

	key, err := x509.MarshalPKCS8PrivateKey(broker.key)
	must(t, err)
	files := map[string]string{"certfile": pemOf("CERTIFICATE", broker.signed), "keyfile": pemOf("PRIVATE KEY", key), "cafile": c.caFile()}
	for setting, text := range files {
		name := cryptorand.Text()
		n.Write(name, text)
		d.settings += setting + " " + n.Member.Path(name) + "\n"
	}
	return d
}

// getsIn leaves the connection open.
func (d *tlsDevice) getsIn(t *testing.T, address string) bool {
	socket, err := net.Dial("tcp", address)
	must(t, err)
	t.Cleanup(func() { socket.Close() })
	must(t, socket.SetDeadline(time.Now().Add(servers.Timeout)))
	conn := tls.Client(socket, &tls.Config{
		InsecureSkipVerify:   true,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &d.certificate, nil },
	})
	_, _ = conn.Write(packet.Append(nil, packet.V311, &packet.Packet{Type: packet.Connect, Login: loginOf("", address)})) // the read fails too
	var connAck [4]byte
	_, err = io.ReadFull(conn, connAck[:])
	return err == nil && connAck[3] == 0
}

func listenersFor(t *testing.T, devices []*tlsDevice) (settings string, addresses []string) {
	for _, d := range devices {
		address := servers.Address(t)
		settings += listenerAt(address) + d.settings
		addresses = append(addresses, address)
	}
	return settings, addresses
}

func TestCertificatesAdmitTheSameDevicesAsMosquitto(t *testing.T) {
	tier.Long(t)
	n := inprocess.New(t, servers.Cluster{Tables: includeTable})
	var devices []*tlsDevice
	for _, trait := range traits {
		devices = append(devices, newTLSDevice(t, n, trait))
	}
	for seed := range uint64(*seeds) {
		s := &script{random: rand.New(rand.NewPCG(seed, 3))}
		devices = append(devices, newTLSDevice(t, n, pick(s, traits[len(flaws):]...), pick(s, traits...)))
	}
	settings, theirs := listenersFor(t, devices)
	runMosquitto(t, settings, theirs[len(theirs)-1])
	settings, ours := listenersFor(t, devices)
	n.Write("mosquitto.conf", settings)
	n.Start()
	n.AwaitServing()
	counts := map[bool]int{}
	for i, d := range devices {
		want := d.getsIn(t, theirs[i])
		counts[want]++
		if got := d.getsIn(t, ours[i]); got != want {
			t.Errorf("%q gets in at Mosquitto: %t, at Holdfast: %t", d.traits, want, got)
		}
	}
	if len(counts) < 2 {
		t.Errorf("Mosquitto treats all devices alike: %v", counts)
	}
}

func TestFlawedCertificatesAreRefusedWhateverTheRetiredKeySays(t *testing.T) {
	t.Parallel()
	n := inprocess.New(t, servers.Cluster{Tables: includeTable + "strict_certificates = false\n"})
	good := []trait{rootWithOnlyAKeyUsage, shortKeyAtLevel1}
	var devices []*tlsDevice
	for _, trait := range slices.Concat(good, flaws) {
		devices = append(devices, newTLSDevice(t, n, trait))
	}
	settings, addresses := listenersFor(t, devices)
	n.Write("mosquitto.conf", settings)
	n.Start()
	n.AwaitServing()
	for i, d := range devices {
		if got := d.getsIn(t, addresses[i]); got != (i < len(good)) {
			t.Errorf("%q gets in: %t", d.traits, got)
		}
	}
}
