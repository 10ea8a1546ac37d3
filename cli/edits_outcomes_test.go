package cli

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/unit"
	"holdfast/test/servers"
	"holdfast/test/wait"
)

const withCertificate = "nats.tls = { cert = 'nats.pem', key = 'nats.key' }\n"

func TestTheStatusWarnsOfTheNextStartWithoutAReload(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.start()
	e.fill(0)
	warnings := func() string { return fmt.Sprint(e.node.Status().Warnings) }
	for keys, warning := range map[string]string{
		"stoer = 1\n":                      "may not start again",
		"http.listen = '192.0.2.1:8443'\n": "may not start again",
		"store = 'typo'\n":                 "the next start waits for its data",
	} {
		e.configure(keys)
		expect(t, "check -c "+e.file, exitFailed)
		awaitText(t, warnings, warning)
		e.configure("")
		expect(t, "reload -c "+e.file, 0)
		wait.Until(t, generous, "the warning ends", func() bool { return !strings.Contains(warnings(), warning) })
	}
	e.configure("http.listen = '192.0.2.1:8443'\n")
	expect(t, "reload --allow-loss -c "+e.file, 0)
	awaitText(t, warnings, "may not start again")
	expect(t, "check -c "+e.file, exitFailed, "does not start again")
}

func TestAnEditThatTakesASubjectInUseIsNamed(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	const stream = "[[stream]]\nname = '%s'\nsubjects = [%s]\n"
	orders := func(subjects string) string { return fmt.Sprintf(stream, "ORDERS", subjects) }
	e.configure(orders("'orders.>', 'unused'"))
	e.start()
	js := e.fill(0)
	awaitText(t, outputOf("definitions -c "+e.file), "ORDERS")
	for _, subject := range []string{"orders.new", "orders.new", "orders.eu.new"} {
		sure(js.Publish(subject, nil))
	}
	const named = `no longer cover "orders.>"`
	for subjects, lost := range map[string]int{"'order.>'": 3, "'orders.*'": 1, "'orders.eu.>'": 2} {
		e.configure(orders(subjects))
		e.refuses("no longer cover", named, fmt.Sprintf("in the stream now: %d)", lost))
	}
	for _, subjects := range []string{"'orders.>'", "'orders.*', 'orders.eu.*'"} {
		e.configure(orders(subjects))
		if code, output := holdfast("check", "-c", e.file); code != 0 || strings.Contains(output, "no longer cover") {
			t.Errorf("with %s, the check exits with %d:\n%s", subjects, code, output)
		}
	}
	e.configure(orders("'orders.*'") + fmt.Sprintf(stream, "EU", "'orders.eu.>'"))
	expect(t, "check -c "+e.file, 0, named, `takes ["orders.eu.>"]`)

	e.configure(orders("'order.>'"))
	expect(t, "step harms --config "+e.file, 0, "no longer cover", `"kind":"loss"`)
	expect(t, "reload --allow-loss -c "+e.file, 0, named)
	awaitText(t, outputOf("definitions -c "+e.file), "order.>")
	equal(t, "the purge", js.PurgeStream("ORDERS"), nil)
	e.configure(orders("'orders.>'"))
	e.accepts(`no longer cover "order.>"`) // the stream cannot tell any more
}

func (i *issuer) intermediate(name string) *issuer {
	next := newIssuer(name)
	der := sure(x509.CreateCertificate(rand.Reader, next.certificate, i.certificate, next.key.Public(), i.key))
	next.certificate = sure(x509.ParseCertificate(der))
	return next
}

func TestARenewalMayComeFromAnotherIntermediateOfItsRoot(t *testing.T) {
	t.Parallel()
	e, root := newEdited(t), newIssuer("root")
	host, _, _ := net.SplitHostPort(e.clients)
	renew := func(by *issuer, rest string) {
		by.issue(t, e.path(""), host, 30, x509.ExtKeyUsageServerAuth)
		e.write(site.CertFile, contentOf(e.path(site.CertFile))+rest)
	}
	first, second, stranger := root.intermediate("first"), root.intermediate("second"), newIssuer("other").intermediate("stranger")
	renew(first, first.pem())
	e.write(site.AuthorityFile, first.pem())
	e.write("root.pem", root.pem())
	e.configure(withCertificate)
	e.start()
	renew(stranger, stranger.pem())
	e.refuses("ca.pem lacks")
	for _, wrong := range []string{"", first.pem()} {
		renew(second, wrong)
		e.refuses("ca.pem lacks")
	}
	renew(second, second.pem())
	e.accepts("another intermediate certificate")
	nc := sure(nats.Connect(e.clients, nats.RootCAs(e.path("root.pem")), nats.Timeout(generous)))
	defer nc.Close()
	equal(t, "the issuer", sure(nc.TLSConnectionState()).PeerCertificates[0].Issuer.CommonName, "second")
}

func TestARenewalMustPassAHandshakeWithTheSettingsOfItsPort(t *testing.T) {
	t.Parallel()
	e, root := newEdited(t), newIssuer("root")
	root.issue(t, e.path(""), "127.0.0.1", 30, x509.ExtKeyUsageServerAuth)
	e.write("nats.conf", fmt.Sprintf("tls { cert_file: %q, key_file: %q, curve_preferences: [CurveP256], cipher_suites: [%s] }",
		e.path(site.CertFile), e.path(site.KeyFile), "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"))
	e.start()
	key := sure(rsa.GenerateKey(rand.Reader, 2048))
	template := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().AddDate(0, 1, 0)}
	e.write(site.CertFile, asPEM("CERTIFICATE", sure(x509.CreateCertificate(rand.Reader, template, root.certificate, key.Public(), root.key))))
	e.write(site.KeyFile, asPEM("PRIVATE KEY", sure(x509.MarshalPKCS8PrivateKey(key))))
	e.refuses("fails a handshake with TLS 1.2")
}

func TestNewFilesOfAnUplinkMustPassAHandshakeWithTheHub(t *testing.T) {
	t.Parallel()
	hub, leaf, address := newEdited(t), newEdited(t), servers.Address(t)
	host, _, _ := net.SplitHostPort(address)
	root, stranger := newIssuer("root"), newIssuer("stranger")
	filesOf := func(e *edited, usage x509.ExtKeyUsage) string {
		root.issue(t, e.path(""), host, 30, usage)
		e.write("trusted.pem", root.pem())
		return fmt.Sprintf("cert_file: %q, key_file: %q, ca_file: %q, timeout: 60",
			e.path(site.CertFile), e.path(site.KeyFile), e.path("trusted.pem"))
	}
	hub.write("nats.conf", fmt.Sprintf("leafnodes { listen: %q, tls { %s, verify: true } }", address,
		filesOf(hub, x509.ExtKeyUsageServerAuth)))
	hub.start()
	leaf.write("nats.conf", fmt.Sprintf("leafnodes { remotes: [{url: 'tls://%s', tls { %s }}] }", address,
		filesOf(leaf, x509.ExtKeyUsageClientAuth)))
	leaf.start()
	leaf.write("trusted.pem", stranger.pem())
	leaf.awaitRefusal("certificate signed by unknown authority")
	leaf.write("trusted.pem", stranger.pem()+root.pem())
	stranger.issue(t, leaf.path(""), host, 30, x509.ExtKeyUsageClientAuth)
	leaf.refuses("remote error: tls")
	root.issue(t, leaf.path(""), host, 30, x509.ExtKeyUsageClientAuth)
	leaf.accepts()
}

func TestOutsideASiteTheUsersAreThoseOfTheService(t *testing.T) {
	text, _ := singleNode(t)
	installService(t, text)
	expect(t, "user add app --admin", 0, "added user app to "+unit.ConfigFile, "systemctl reload holdfast")
	expect(t, "user password app", 0, "app.2", "systemctl reload holdfast")
	expect(t, "user add other --dir .", exitFailed, "not the directory of a site")

	installService(t, "include = ['site.toml']\n"+text)
	shared := writeFile(t, filepath.Join(unit.ConfigDirectory(), site.SharedFile), "")
	expect(t, "user add app", 0, "added user app to "+shared)
	writeFile(t, filepath.Join(unit.ConfigDirectory(), ".deployed"), "{}")
	expect(t, "user add other", exitFailed, "run the command in the site's directory")
	unit.ConfigFile += ".absent"
	expect(t, "user add other", exitFailed, "--config")
}
