package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
	"holdfast/test/testcert"
	"holdfast/test/wait"
)

// awaitRefusal waits until a link of the node is up, and so stops the edit.
func (e *edited) awaitRefusal(words string) {
	e.Helper()
	wait.Until(e.T, generous, "the refusal", func() bool {
		code, _ := holdfast("check", "-c", e.file)
		return code == exitFailed
	})
	e.refuses(words)
}

func TestAnAccountWithMessagesStaysAmongThePreloadedOnes(t *testing.T) {
	t.Parallel()
	settings, account, user := newOperator(t)
	e := newEdited(t)
	e.write("nats.conf", settings)
	e.start()
	nc := sure(nats.Connect(e.clients, nats.UserCredentials(user()), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})))
	defer nc.Close()
	js := sure(nc.JetStream(nats.MaxWait(generous)))
	sure(js.AddStream(&nats.StreamConfig{Name: "S", MaxBytes: 1 << 20}))
	sure(js.Publish("S", nil))

	e.write("nats.conf", regexp.MustCompile(", "+account+`: "[^"]*"`).ReplaceAllString(settings, ""))
	e.refuses("no client can reach", "of account "+account)
	expect(t, "reload --allow-loss -c "+e.file, 0, "no client can reach")
	e.write("nats.conf", settings)
	if code, output := holdfast("check", "-c", e.file); code != 0 || strings.Contains(output, "no client can reach") {
		t.Errorf("with the account back, the check exits with %d:\n%s", code, output)
	}
}

func TestAWorkingUplinkGetsNoSettingsWithWhichItFails(t *testing.T) {
	t.Parallel()
	hub, site, leafs := newEdited(t), newEdited(t), servers.Address(t)
	hub.write("nats.conf", fmt.Sprintf("leafnodes { listen: %q }", leafs))
	hub.start()
	const remote = "leafnodes { remotes: [{url: 'nats://%s' %s}] }"
	site.write("nats.conf", fmt.Sprintf(remote, leafs, ""))
	site.start()
	authority := testcert.NewAuthority(t)
	authority.Issue(2, 30)
	site.write("nats.conf", fmt.Sprintf(remote, leafs, fmt.Sprintf(", tls { ca_file: %q }", authority.Files.CA)))
	site.awaitRefusal(leafs + " fails: it offers no TLS")
	site.write("nats.conf", fmt.Sprintf(remote, "[::1]", ""))
	site.refuses("nothing accepts leaf nodes at its new address [::1]")
}

func TestThePortOfAConnectedGatewayStays(t *testing.T) {
	t.Parallel()
	east, west, port, moved := newEdited(t), newEdited(t), servers.Address(t), servers.Address(t)
	const gateway = "accounts { SYS {} }\nsystem_account: SYS\njetstream { domain: %s }\ngateway { name: %[1]s, listen: %q %s }"
	east.configure("cluster.name = 'east'\n")
	east.write("nats.conf", fmt.Sprintf(gateway, "east", port, ""))
	east.start()
	west.configure("name = 'w1'\ncluster.name = 'west'\n")
	west.write("nats.conf", fmt.Sprintf(gateway, "west", servers.Address(t), ", gateways: [{name: east, url: 'nats://"+port+"'}]"))
	west.start()
	east.write("nats.conf", fmt.Sprintf(gateway, "east", moved, ""))
	east.awaitRefusal("the gateways that connect to " + port + " must connect to " + moved)
}

func TestANewTokenAndTheFirstCertificateNameTheirClients(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.write("nats.conf", "authorization { token: old }")
	e.start()
	e.fill(0, nats.Token("old"))
	e.write("nats.conf", "authorization { token: new }")
	expect(t, "check -c "+e.file, 0, "the connections with the present token can no longer log in")

	authority := testcert.NewAuthority(t)
	authority.Issue(2, 30)
	e.write("nats.conf", fmt.Sprintf("authorization { token: old }\nallow_non_tls: true\ntls { cert_file: %q, key_file: %q }", authority.Files.Cert, authority.Files.Key))
	expect(t, "check -c "+e.file, 0, "the clients without TLS cannot connect again until a restart")
}

// The accounts of such a resolver come by a push, so the files do not say which of them are served.
func TestAResolverWithADirectoryHidesOnlyAccountsWithoutAKey(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	settings, account, user := newOperator(t)
	settings = strings.Replace(settings, "resolver: MEMORY", fmt.Sprintf("resolver: {type: full, dir: %q}", e.path("jwt")), 1)

	plain := newEdited(t)
	plain.start()
	plain.fill(0)
	plain.write("nats.conf", settings)
	expect(t, "check -c "+plain.file, exitFailed, "no client can reach", "of account $G")

	e.write("nats.conf", settings)
	e.start()
	nc := sure(nats.Connect(e.clients, nats.UserCredentials(user())))
	defer nc.Close()
	js := sure(nc.JetStream(nats.MaxWait(generous)))
	sure(js.AddStream(&nats.StreamConfig{Name: "S", MaxBytes: 1 << 20}))
	sure(js.Publish("S", nil))
	e.write("nats.conf", regexp.MustCompile(", "+account+`: "[^"]*"`).ReplaceAllString(settings, ""))
	for _, command := range []string{"check", "reload"} {
		if code, output := holdfast(command, "-c", e.file); code != 0 || strings.Contains(output, "no client can reach") {
			t.Errorf("%s exits with %d:\n%s", command, code, output)
		}
	}
	equal(t, "the next sequence", sure(js.Publish("S", nil)).Sequence, 2)
}
