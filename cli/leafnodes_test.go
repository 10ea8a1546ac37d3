package cli

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"

	"holdfast/internal/sites/fleet"
	"holdfast/internal/sites/sitereport"
	"holdfast/test/servers"
	"holdfast/test/testcert"
	"holdfast/test/tier"
)

// sure returns the result of a call that only a mistake in the test makes fail.
func sure[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// newCertificate returns a new authority that has issued a certificate for the stations.
func newCertificate(t *testing.T) *testcert.Authority {
	a := testcert.NewAuthority(t)
	a.Addresses = []net.IP{net.ParseIP(stationHost)}
	a.Issue(2, 100)
	return a
}

func tlsBlock(a *testcert.Authority) string {
	return fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, verify: true, timeout: 30 }", a.Files.Cert, a.Files.Key, a.Files.CA)
}

func (s *station) reloadWith(settings string) {
	s.t.Helper()
	writeFile(s.t, s.include, settings)
	s.must(s.reload())
}

func (s *station) status() string { return s.node.Status().String() }

// response returns a function that makes a request.
func (s *station) response(subject string) func() string {
	return func() string {
		m, err := s.js.Conn().Request(subject, nil, 5*time.Second)
		if err != nil {
			return err.Error()
		}
		return string(m.Data)
	}
}

func TestAReloadRenewsTheCertificatesAndTheAddressOfAnUplink(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachHub(t, func(t *testing.T, startHub func(string) *station) {
		first, second, certificate := stationAddress(t), stationAddress(t), newCertificate(t)
		listen := func(address string) string { // the hub has an uplink of its own
			return fmt.Sprintf("jetstream { domain: hub }\nleafnodes { listen: %q, %s, remotes: [{url: 'nats://%[1]s', disabled: true}] }", address, tlsBlock(certificate))
		}
		dial := func(address, more string) string {
			return fmt.Sprintf("jetstream { domain: north }\nleafnodes { remotes: [{url: 'tls://%s', %s, %s}] }", address, tlsBlock(certificate), more)
		}
		hub, site := startHub(listen(first)).connect(), startStation(t, "", dial(first, "")).connect()
		awaitText(t, site.status, "1 of 1 connected")
		site.reloadWith(dial(first, "disabled: true"))
		awaitText(t, hub.response("$JS.north.API.INFO"), "no responders")

		next := newCertificate(t) // only the files change
		for from, to := range map[string]string{next.Files.CA: certificate.Files.CA, next.Files.Cert: certificate.Files.Cert, next.Files.Key: certificate.Files.Key} {
			hub.must(os.Rename(from, to))
		}
		hub.must(hub.reload())
		site.reloadWith(dial(first, ""))
		awaitText(t, hub.response("$JS.north.API.INFO"), `"domain":"north"`)

		writeFile(t, site.include, dial(second, ""))
		equal(t, "the refusal", strings.Contains(fmt.Sprint(site.reload()), "nothing accepts leaf nodes at its new address "+second), true)
		site.must(site.node.AllowLoss())
		site.must(site.reload())
		awaitText(t, site.status, "0 of 1 connected ("+second+")", "!need a restart")
		awaitText(t, hub.response("$JS.north.API.INFO"), "no responders")
		certificate = newCertificate(t)
		hub = startHub(listen(second)).connect()
		site.reloadWith(dial(second, "no_randomize: true")) // a setting that needs a restart holds up no certificate
		awaitText(t, hub.response("$JS.north.API.INFO"), `"domain":"north"`)
		awaitText(t, site.status, "1 of 1 connected", "need a restart")

		site.reloadWith("jetstream { domain: north }") // the last remote stays until a restart
		awaitText(t, site.response("$JS.hub.API.INFO"), `"domain":"hub"`)
	})
}

func TestAHubCountsOnlyItsSitesAsLeafNodes(t *testing.T) {
	t.Parallel()
	withEachHub(t, func(t *testing.T, startHub func(string) *station) {
		leafs, monitor := servers.Address(t), servers.Address(t)
		hub := startHub(fmt.Sprintf(`jetstream { domain: hub }, leafnodes { listen: %q }, http: %q, system_account: SYS
			accounts { FLEET { jetstream: enabled, users: [{user: u, password: p}] }, SYS { users: [{user: sys, password: p}] } }`, leafs, monitor))
		startStation(t, "", fmt.Sprintf("jetstream { domain: north }\nleafnodes { remotes: [{url: 'nats://u:p@%s'}] }", leafs))
		hub.connect(nats.UserInfo("u", "p")).connect(nats.UserInfo("sys", "p"))
		for request, want := range map[string]string{
			"SERVER.PING.LEAFZ": `"leafnodes":1,`, "SERVER.PING.VARZ": `"leafnodes":1,`, "ACCOUNT.FLEET.LEAFZ": `"leafnodes":1,`, "ACCOUNT.SYS.LEAFZ": `"leafnodes":0,`,
			"ACCOUNT.FLEET.CONNS": `"conns":1,"leafnodes":1,"total_conns":2,`, "ACCOUNT.FLEET.INFO": `"leafnode_connections":1,`,
		} {
			awaitText(t, hub.response("$SYS.REQ."+request), want)
		}
		// Another server needs a response with a sequence number, which only the NATS server itself can give.
		inbox := sure(hub.js.Conn().SubscribeSync("$SYS._INBOX_.other"))
		hub.must(hub.js.Conn().PublishRequest("$SYS.REQ.ACCOUNT.FLEET.CONNS", inbox.Subject, nil))
		if m, err := inbox.NextMsg(time.Minute); err != nil || strings.Contains(string(m.Data), `"seq":0`) {
			t.Errorf("another server gets %v, %v", m, err)
		}
		for _, page := range []string{"/leafz", "/varz"} {
			awaitText(t, func() string {
				response := sure(http.Get("http://" + monitor + page))
				defer response.Body.Close()
				return string(sure(io.ReadAll(response.Body)))
			}, `"leafnodes": 1,`)
		}
	})
}

func TestNoSiteHidesTheStateOfAnother(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachHub(t, func(t *testing.T, startHub func(string) *station) {
		hub := startHub("jetstream {}").connect()
		list := "fleet --wait 1ms --server " + hub.url
		report := func(site string, serving bool) {
			r := sitereport.Report{State: sitereport.State{Serving: serving, NoSpace: !serving}}
			r.Members = []sitereport.Member{{Name: "n1", State: "voter", Connected: true}, {Name: "n2", State: "voter", Connected: true}}
			_, err := hub.js.Publish(t.Context(), "holdfast.fleet."+site+".n2", sitereport.Encode(r))
			hub.must(err)
		}
		invent := func() {
			for i := range 4000 {
				hub.must(hub.js.Conn().Publish(fmt.Sprint("holdfast.fleet.loud.m", i), []byte("?")))
			}
		}
		// The stream of release 0.3, but smaller.
		hub.create(jetstream.StreamConfig{Name: fleet.StreamName, Subjects: []string{"holdfast.fleet.>"}, MaxMsgsPerSubject: 1, MaxMsgs: 200, Discard: jetstream.DiscardNew})
		report("north", true)
		invent()
		report("north", true)
		expect(t, list, 0, "is full", "--forget", "Listening")
		expect(t, list+" --forget loud", 0, "Forgot")
		for _, outcome := range []string{"already", "Created"} {
			expect(t, list+" --create-stream", 0, outcome)
			invent()
			report("north", false)
			report("new", false)
			awaitText(t, outputOf(list), "3 sites: 2 down", "n2: no free space", "!is full")
			if stored := hub.stream(fleet.StreamName).CachedInfo().State.Msgs; stored > 128+4 { // three reports of the other sites, and the message of --forget
				t.Errorf("the stream has %d reports", stored)
			}
			hub.must(hub.js.DeleteStream(t.Context(), fleet.StreamName))
		}
	})
}

// newOperator returns the settings of an operator with one account, and a function that writes the credentials of a
// user who may publish to these subjects, or to all.
func newOperator(t *testing.T) (settings, account string, user func(publish ...string) string) {
	operatorKey, accountKey := sure(nkeys.CreateOperator()), sure(nkeys.CreateAccount())
	account, system := sure(accountKey.PublicKey()), sure(sure(nkeys.CreateAccount()).PublicKey())
	claims := jwt.NewAccountClaims(account)
	claims.Limits.JetStreamTieredLimits = jwt.JetStreamTieredLimits{"R1": {DiskStorage: 1 << 30, Streams: 10, Consumer: 10, MaxBytesRequired: true}}
	settings = fmt.Sprintf("operator: %q\nsystem_account: %s\nresolver: MEMORY\nresolver_preload { %[2]s: %q, %s: %q }\n",
		sure(jwt.NewOperatorClaims(sure(operatorKey.PublicKey())).Encode(operatorKey)), system, sure(jwt.NewAccountClaims(system).Encode(operatorKey)),
		account, sure(claims.Encode(operatorKey)))
	return settings, account, func(publish ...string) string {
		key := sure(nkeys.CreateUser())
		claims := jwt.NewUserClaims(sure(key.PublicKey()))
		claims.Pub.Allow = publish
		return writeFile(t, "user.creds", string(sure(jwt.FormatUserConfig(sure(claims.Encode(accountKey)), sure(key.Seed())))))
	}
}

func TestTheFleetWorksWithTLSInOperatorMode(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withEachHub(t, func(t *testing.T, startHub func(string) *station) {
		leafs, certificate := stationAddress(t), newCertificate(t)
		operator, _, user := newOperator(t)
		hub := startHub(operator + fmt.Sprintf("jetstream { domain: hub }\n%s\nleafnodes { listen: %q, %[1]s }", tlsBlock(certificate), leafs))
		siteOperator, account, _ := newOperator(t)
		uplink := func() string {
			return siteOperator + fmt.Sprintf("jetstream { domain: north }\nleafnodes { remotes: [{url: 'tls://%s', account: %s, credentials: %q, %s}] }",
				leafs, account, user("holdfast.fleet.north.*"), tlsBlock(certificate))
		}
		site := startStation(t, fmt.Sprintf("[fleet]\nsite = 'north'\naccount = %q", account), uplink())
		files := certificate.Files
		untrusting := fmt.Sprintf("fleet --server %s --tlscert %s --tlskey %s", strings.Replace(hub.url, "nats:", "tls:", 1), files.Cert, files.Key)
		anonymous := untrusting + " --tlsca " + files.CA
		list := anonymous + " --creds " + user()
		expect(t, untrusting, exitFailed, "--tlsca")
		expect(t, anonymous, exitFailed, "--creds")
		expect(t, list+" --create-stream", 0, "Created")
		awaitText(t, outputOf(list), "1 healthy", "\nnorth ", "!Listening")
		for range 12 { // more often than the account may have consumers
			if text := outputOf(list + " --wait 1ms")(); !strings.Contains(text, "1 healthy") {
				t.Fatal(text)
			}
		}

		certificate.Issue(3, 5)
		site.reloadWith(uplink()) // with other credentials
		awaitText(t, outputOf(list), "1 warning", "a certificate expires in", "!uplink", "!restart")
		expect(t, list+" --forget north", 0, "Forgot")
	})
}
