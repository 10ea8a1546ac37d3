package cli

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	cryptorand "crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/unit"
	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

// edited is a running node whose files a test edits.
type edited struct {
	*testing.T
	node          *inprocess.Node
	file, clients string
	base          string // the keys that every version of the file has
}

func newEdited(t *testing.T) *edited {
	e := &edited{T: t, file: filepath.Join(t.TempDir(), "holdfast.toml"), clients: servers.Address(t)}
	e.base = fmt.Sprintf("monitor.listen = %q\nnats.include = 'nats.conf'\n", servers.Address(t))
	e.write("nats.conf", "")
	e.configure("")
	return e
}

func (e *edited) path(name string) string { return filepath.Join(filepath.Dir(e.file), name) }

func (e *edited) write(name, text string) { writeFile(e.T, e.path(name), text) }

func (e *edited) configure(keys string) {
	if !strings.Contains(keys, "store =") {
		keys = "store = 'data'\n" + keys
	}
	if !strings.Contains(keys, "nats.listen") {
		keys = fmt.Sprintf("nats.listen = %q\n", e.clients) + keys
	}
	e.write("holdfast.toml", e.base+keys)
}

func (e *edited) start() {
	e.node = inprocess.StartFile(e.T, e.file)
	e.node.AwaitServing()
}

// fill stores some MiB in a stream, and stays connected.
func (e *edited) fill(megabytes int, options ...nats.Option) nats.JetStreamContext {
	nc := sure(nats.Connect(e.clients, options...))
	e.Cleanup(nc.Close)
	js := sure(nc.JetStream(nats.MaxWait(generous)))
	sure(js.AddStream(&nats.StreamConfig{Name: "S"}))
	payload := make([]byte, min(megabytes, 1)<<19)
	cryptorand.Read(payload)
	for range max(1, 2*megabytes) {
		sure(js.Publish("S", payload))
	}
	return js
}

// refuses expects check, the command and the signal to refuse the files with the same words.
func (e *edited) refuses(words ...string) {
	e.Helper()
	expect(e.T, "check -c "+e.file, exitFailed, append(words, "holdfast reload --allow-loss")...)
	_, checked := holdfast("check", "-c", e.file)
	code, reloaded := holdfast("reload", "-c", e.file)
	if code != exitFailed || !strings.HasSuffix(checked, reloaded) {
		e.Errorf("the reload exits with %d:\n%s\nand the check says:\n%s", code, reloaded, checked)
	}
	if err := e.node.Reload(); err == nil || !strings.Contains(e.node.Log.String(), words[0]) {
		e.Errorf("after SIGHUP: %v, and the log lacks %q", err, words[0])
	}
	expect(e.T, "check --allow-loss -c "+e.file, 0, append(words, "is valid")...)
}

func (e *edited) accepts(words ...string) {
	e.Helper()
	expect(e.T, "check -c "+e.file, 0, words...)
	expect(e.T, "reload -c "+e.file, 0, append(words, "reloaded")...)
}

func TestEditsOfTheStoreThatLoseDataNeedConsent(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.configure("stan.max_msgs = 100\n")
	e.start()
	e.fill(20)
	awaitText(t, func() string { return fmt.Sprint(e.node.Status().DataBytes > 17<<20) }, "true")
	if err := os.Symlink("data", e.path("link")); err != nil {
		t.Fatal(err)
	}
	for keys, refusal := range map[string]string{
		"store = 'link'\n":                 "",
		"store_limit_mb = 900\n":           "",
		"store = 'typo'\n":                 "n1 no longer uses the messages in " + e.path("data"),
		"store_limit_mb = 16\n":            "the data is larger than the 16 MB of store_limit_mb or max_file_store",
		"stan.max_msgs = 99\n":             "", // there is no channel
		"http.listen = '192.0.2.1:8443'\n": "cannot listen on 192.0.2.1:8443 (http.listen): this machine does not have that address",
	} {
		e.configure(keys)
		if refusal == "" {
			e.accepts()
		} else {
			e.refuses(refusal)
		}
	}
	e.configure("")
	e.write("nats.conf", "jetstream { max_file_store: 16MB }")
	e.refuses("the data is larger than the 16 MB")
	e.write("nats.conf", "")

	e.configure("store = 'fresh'\n")
	expect(t, "reload --allow-loss -c "+e.file, 0, "no longer uses the messages", "restart of this node: stan, store")
	e.configure("store = 'fresh'\nlog.level = 'warn'\n")
	e.accepts("no longer uses the messages") // the consent lasts until the restart
	e.configure("store = 'other'\n")
	e.refuses("no longer uses the messages")
	e.configure("")
	e.accepts()
	e.configure("store = 'fresh'\n")
	e.refuses("no longer uses the messages") // but not beyond the edit that it was given for
}

func TestARefusedReloadKeepsTheAccountsAndADeletedUserNeedsNoConsent(t *testing.T) {
	t.Parallel()
	const accounts = "accounts { %s { jetstream: enabled, users [{user: app, password: a} %s] } }"
	e := newEdited(t)
	e.write("nats.conf", fmt.Sprintf(accounts, "APP", ", {user: guest, password: g}"))
	e.start()
	js := e.fill(0, nats.UserInfo("app", "a"))
	guest := sure(nats.Connect(e.clients, nats.UserInfo("guest", "g"), nats.NoReconnect(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})))
	defer guest.Close()

	e.write("nats.conf", fmt.Sprintf(accounts, "SHOP", ""))
	e.refuses("no client can reach", "of account APP", "1 message")
	equal(t, "the next sequence", sure(js.Publish("S", nil)).Sequence, 2)
	equal(t, "the guest's ping", guest.Flush(), nil)

	e.write("nats.conf", fmt.Sprintf(accounts, "APP", ""))
	e.accepts(`the user "guest" can no longer log in as it does now (connections now: 1)`)
	awaitText(t, func() string { return guest.Status().String() }, "CLOSED")

	e.write("nats.conf", fmt.Sprintf(accounts, "SHOP", ""))
	expect(t, "reload --allow-loss -c "+e.file, 0, "no client can reach")
	expect(t, "check -c "+e.file, 0, "no client can reach")
}

func TestAPortMovesWithoutConsentOnlyIfNobodyUsesIt(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.start()
	moved := servers.Address(t)
	e.configure(fmt.Sprintf("nats.listen = %q\n", moved))
	e.accepts()
	e.fill(0)
	e.accepts("must connect to " + moved) // the node has accepted this edit
	e.configure("")
	e.accepts()
	e.configure(fmt.Sprintf("nats.listen = %q\n", moved))
	e.refuses("the clients that connect to " + e.clients + " must connect to " + moved)
	_, port, _ := net.SplitHostPort(e.clients)
	e.configure("nats.listen = '0.0.0.0:" + port + "'\n")
	expect(t, "check -c "+e.file, 0, "is valid")
}

func TestNewKeysOfABucketAreTried(t *testing.T) {
	t.Parallel()
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch key := r.Header.Get("Authorization"); {
		case strings.Contains(key, "=wrong/"):
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, "<Error><Code>InvalidAccessKeyId</Code><Message>unknown key</Message></Error>")
		case strings.Contains(key, "=writer/") && r.Method == http.MethodGet:
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, "<Error><Code>AccessDenied</Code></Error>")
		case strings.Contains(key, "=unlucky/"):
			w.WriteHeader(http.StatusNotImplemented)
		default:
			w.Header().Set("ETag", `"1"`)
			fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
		}
	}))
	t.Cleanup(bucket.Close)
	e := newEdited(t)
	setKey := func(id string) {
		e.write("s3.credentials", "aws_access_key_id = "+id+"\naws_secret_access_key = secret\n")
	}
	setKey("first")
	e.configure(fmt.Sprintf("archive = { url = 's3://backups', endpoint = %q, path_style = true, credentials_file = 's3.credentials' }\n", bucket.URL))
	e.start()
	setKey("wrong")
	e.refuses("s3://backups refuses the new settings or keys", "InvalidAccessKeyId")
	e.write("s3.credentials", "")
	e.refuses("are unusable")
	setKey("unlucky")
	e.accepts("could not be tried")
	setKey("writer")
	e.accepts("could not be tried")
	setKey("second")
	e.accepts()
}

// issuer is an authority with a name of its own.
type issuer struct {
	certificate    *x509.Certificate
	key            *ecdsa.PrivateKey
	coversLoopback bool // as the certificates of init do
}

func newIssuer(name string) *issuer {
	key := sure(ecdsa.GenerateKey(elliptic.P256(), cryptorand.Reader))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().AddDate(9, 0, 0),
		IsCA: true, BasicConstraintsValid: true}
	der := sure(x509.CreateCertificate(cryptorand.Reader, template, template, key.Public(), key))
	return &issuer{certificate: sure(x509.ParseCertificate(der)), key: key}
}

func asPEM(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func (i *issuer) pem() string { return asPEM("CERTIFICATE", i.certificate.Raw) }

// issue writes a member's certificate and key into a directory.
func (i *issuer) issue(t *testing.T, dir, host string, days int, usage x509.ExtKeyUsage) {
	key := sure(ecdsa.GenerateKey(elliptic.P256(), cryptorand.Reader))
	template := &x509.Certificate{SerialNumber: big.NewInt(2), IPAddresses: []net.IP{net.ParseIP(host)},
		NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(0, 0, days), ExtKeyUsage: []x509.ExtKeyUsage{usage}}
	if i.coversLoopback {
		template.DNSNames = []string{"localhost"}
		template.IPAddresses = append(template.IPAddresses, net.IPv4(127, 0, 0, 1), net.IPv6loopback)
	}
	der := sure(x509.CreateCertificate(cryptorand.Reader, template, i.certificate, key.Public(), i.key))
	writeFile(t, filepath.Join(dir, site.CertFile), asPEM("CERTIFICATE", der))
	writeFile(t, filepath.Join(dir, site.KeyFile), asPEM("PRIVATE KEY", sure(x509.MarshalPKCS8PrivateKey(key))))
}

// The rule: whatever happens to the files, a client with the node's ca.pem can connect. A certificate that it would accept is applied.
func TestNoReloadOfRandomCertificatesLocksAClientOut(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	host, _, _ := net.SplitHostPort(e.clients)
	issuers := []*issuer{newIssuer("first"), newIssuer("second"), newIssuer("stranger")}
	e.write(site.AuthorityFile, issuers[0].pem()+issuers[1].pem())
	issuers[0].issue(t, e.path(""), host, 30, x509.ExtKeyUsageServerAuth)
	e.configure("nats.tls = { cert = 'nats.pem', key = 'nats.key' }\n")
	e.start()
	random := rand.New(rand.NewPCG(1, 0))
	shown := contentOf(e.path(site.CertFile))
	for step := range 30 {
		by, name, days, usage := issuers[random.IntN(2)], host, 30, x509.ExtKeyUsageServerAuth
		fault := []string{"", "", "lacks", "no longer covers " + host, "has expired", "not meant for a server"}[random.IntN(6)]
		switch fault {
		case "lacks":
			by = issuers[2]
		case "no longer covers " + host:
			name = "192.0.2.1"
		case "has expired":
			days = -1
		case "not meant for a server":
			usage = x509.ExtKeyUsageClientAuth
		}
		by.issue(t, e.path(""), name, days, usage)
		if fault == "" {
			e.accepts()
			shown = contentOf(e.path(site.CertFile))
		} else {
			e.refuses(fault)
		}
		nc, err := nats.Connect(e.clients, nats.RootCAs(e.path(site.AuthorityFile)), nats.Timeout(generous))
		if err != nil {
			t.Fatalf("step %d, %q: %v", step, fault, err)
		}
		equal(t, "the certificate", asPEM("CERTIFICATE", sure(nc.TLSConnectionState()).PeerCertificates[0].Raw), shown)
		nc.Close()
	}
}

func TestAnExpiredCertificateStopsNoStartAndNoOtherEdit(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	newIssuer("first").issue(t, e.path(""), "127.0.0.1", -1, x509.ExtKeyUsageServerAuth)
	const keys = "nats.tls = { cert = 'nats.pem', key = 'nats.key' }\n"
	e.configure(keys)
	expect(t, "check -c "+e.file, 0, "has expired")
	e.start()
	e.configure(keys + "log.level = 'warn'\n")
	e.accepts("has expired")
}

func TestAHubKeepsItsCertificateAndItsPortUntilItsSitesAreReady(t *testing.T) {
	t.Parallel()
	hub := newHub(t, 1)
	hub.start("ALL")
	north := newSecureSite(t, 1, "--hub", hub.invitation("north"))
	north.start("READINGS")
	awaitText(t, outputOf(fleetLine(hub.dir)), "1 healthy")
	reload := "reload -c " + hub.config(1)

	shared := contentOf(hub.shared())
	hub.replace(hub.shared(), "[site_port]\n", fmt.Sprintf("[site_port]\nlisten = %q\n", sure(servers.FreeAddress())))
	expect(t, reload, exitFailed, "site north: it dials only")
	writeFile(t, hub.shared(), shared)

	office := newIssuer("office")
	office.coversLoopback = true
	hub.append(filepath.Join(hub.dir, site.AuthorityFile), office.pem())
	expect(t, reload, 0)
	expect(t, "invite north --dir "+hub.dir, 0)
	office.issue(t, filepath.Join(hub.dir, "n1"), sure(site.Open(hub.dir)).Members[0].Host, 30, x509.ExtKeyUsageServerAuth)
	expect(t, reload, exitFailed, `site north: no report shows that it trusts the authority "office"`)

	invitation := filepath.Join(north.dir, site.HubFile)
	for _, typo := range []string{servers.Address(t), hub.nodes[0].ClientAddr().String()} {
		writeFile(t, invitation, strings.Replace(contentOf(invitation), sure(config.PeekHub(invitation)).Hub.Addresses[0], typo, 1))
		expect(t, "reload -c "+north.config(1), exitFailed, "nothing accepts leaf nodes at its new address "+typo)
	}
	writeFile(t, invitation, contentOf(hub.invitation("north")))
	expect(t, "reload -c "+north.config(1), 0)
	awaitText(t, outputOf(reload), "reloaded")
}

func TestACopyIsCheckedInThePlaceOfItsOriginal(t *testing.T) {
	e := newEdited(t)
	e.write("shared.toml", "scrub_mb_per_s = 4\n")
	e.base += "name = 'n1'\ninclude = ['shared.toml']\n"
	e.configure("")
	e.start()
	e.fill(0)
	text := contentOf(e.file)
	check := func(content, flags string, code int, words ...string) {
		t.Helper()
		expect(t, "check -c "+writeFile(t, "source", content)+flags, code, words...)
	}
	check(text, "", 0, "in the place of "+e.file, "source is valid")
	check(text+"stoer = 1\n", "", exitFailed, "source:7: unknown key")
	check(strings.Replace(text, "'data'", "'typo'", 1), "", exitFailed, "no longer uses the messages in "+e.path("data"))
	check("scrub_mb_per_s = 2\n", " --in-place-of "+e.path("shared.toml"), 0, "source is valid")
	check("scrub_mb_per_s = 'x'\n", " --in-place-of "+e.path("shared.toml"), exitFailed, "source:1: ")
	check("accounts { A { jetstream: enabled } }", " --in-place-of "+e.path("nats.conf"), exitFailed, "no client can reach")
	e.write("limits.conf", "max_connections: 9\n")
	check("include 'limits.conf'\n", " --in-place-of "+e.path("nats.conf"), 0, "source is valid")
	e.write("nats.conf", "include 'limits.conf'\n")
	check("max_connections: 8\n", " --in-place-of "+e.path("limits.conf"), 0, "source is valid")
	check("max_conections: 8\n", " --in-place-of "+e.path("limits.conf"), exitFailed, "max_conections")
	expect(t, "check -c "+e.file+" --store "+e.path("restored"), 0, "is valid")
	check("", " --in-place-of "+e.path("unknown.conf"), exitFailed, "no TOML file of the configuration names that file")

	installService(t, "include = ['shared.toml']\n") // its node does not run
	keys, _ := singleNode(t)
	writeFile(t, filepath.Join(unit.ConfigDirectory(), "shared.toml"), keys)
	check("include = ['shared.toml']\n", "", 0, "in the place of "+unit.ConfigFile)
	check("include = ['missing.toml']\n", "", exitFailed, "missing.toml")
}

func TestOnlyOneMemberAtATimeLeavesItsStore(t *testing.T) {
	t.Parallel()
	s := newSecureSite(t, 3)
	s.append(s.shared(), "\n[[stream]]\nname = 'S'\n")
	s.start("S")
	for i := 1; i <= 3; i++ {
		wait.Until(t, generous, "all members vote", func() bool {
			status := s.nodes[i-1].Status()
			return status.Streams > 0 && !slices.ContainsFunc(status.Members, func(m node.MemberStatus) bool { return !m.Votes || !m.Connected })
		})
		store := sure(config.Peek(s.config(i))).Store
		writeFile(t, s.config(i), regexp.MustCompile(`(?m)^store = .*`).ReplaceAllString(contentOf(s.config(i)), fmt.Sprintf("store = %q", store+"-typo")))
	}
	var accepted atomic.Int32
	var reloads sync.WaitGroup
	for i := 1; i <= 3; i++ { // at once, as Ansible does
		reloads.Go(func() {
			code, out := holdfast("reload", "-c", s.config(i))
			if code == 0 {
				accepted.Add(1)
			} else if !strings.Contains(out, "no longer uses the messages") {
				t.Error(out)
			}
		})
	}
	reloads.Wait()
	if accepted.Load() > 1 {
		t.Fatalf("%d members have accepted the typo", accepted.Load())
	}
	if accepted.Load() == 0 { // each has seen another's intent, and has withdrawn its own
		awaitText(t, outputOf("reload -c "+s.config(1)), "restart of this node: store")
		expect(t, "reload -c "+s.config(2), exitFailed, "n2 no longer uses the messages")
	}
}

func TestTheWayBackFromAMistypedStoreNeedsNoConsent(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.start()
	e.fill(0)
	e.node.Shutdown()
	e.configure("store = 'typo'\n")
	e.node = inprocess.StartFile(t, e.file) // it waits for its data
	e.configure("")
	e.accepts()
}

func TestAReloadWarnsOfAKeyWithWhichTheNextStartFails(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.write("store.key", strings.Repeat("key", 16))
	e.configure("store_key_file = 'store.key'\n")
	e.start()
	e.write("store.key", "")
	expect(t, "reload -c "+e.file, 0, "DOES NOT START AGAIN", "store.key", "reloaded "+e.file)
}

func TestARenewalKeepsItsIntermediateCertificate(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	root, between := newIssuer("root"), newIssuer("intermediate")
	der := sure(x509.CreateCertificate(cryptorand.Reader, between.certificate, root.certificate, between.key.Public(), root.key))
	renew := func(rest string) {
		between.issue(t, e.path(""), "127.0.0.1", 30, x509.ExtKeyUsageServerAuth)
		e.write(site.CertFile, contentOf(e.path(site.CertFile))+rest)
	}
	renew(asPEM("CERTIFICATE", der))
	e.configure("nats.tls = { cert = 'nats.pem', key = 'nats.key' }\n")
	e.start()
	renew("")
	e.refuses("lacks the intermediate certificate")
	renew(asPEM("CERTIFICATE", der))
	e.accepts()
}
