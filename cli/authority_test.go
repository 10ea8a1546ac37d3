package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/cli/internal/site"
	"holdfast/internal/sites/hubtrust"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/tier"
)

func TestTheAuthorityIsReplacedAsTheManualSays(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	hub := newHub(t, 1).withMQTT()
	hub.append(hub.shared(), "\n[[stream]]\nname = 'POSTED'\nsubjects = ['readings.http']\n")
	hub.start("ALL", "POSTED")
	north := newSecureSite(t, 1, "--hub", hub.invitation("north"))
	north.start("READINGS")
	office, sensor := hub.connect("admin"), north.connect("app")
	collects := func(reading string) {
		t.Helper()
		sensor.store("readings.north.t", reading)
		awaitText(t, messagesOf(t, office.js, "ALL"), "="+reading+"@")
	}
	// A new password is the one change that makes a running site dial again.
	redial := func(reading string) {
		t.Helper()
		before := sure(config.PeekHub(hub.invitation("north"))).Hub.Password
		expect(t, "invite north --new-password --dir "+hub.dir, 0)
		hub.reload()
		north.replace(filepath.Join(north.dir, site.HubFile), before, sure(config.PeekHub(hub.invitation("north"))).Hub.Password)
		north.reload()
		collects(reading)
	}
	listed := outputOf(fleetLine(hub.dir))
	handOut := func() {
		writeFile(t, filepath.Join(north.dir, site.HubFile), contentOf(hub.invitation("north")))
		north.reload()
		awaitText(t, listed, "north", "!invitation")
	}
	old, oldCertificate := hub.visitor("app", "app"), contentOf(filepath.Join(hub.dir, "n1", site.CertFile))
	oldKey := contentOf(filepath.Join(hub.dir, "n1", site.KeyFile))
	steady, steadyDevice := sure(hub.dialNATS(old)), sure(hub.dialMQTT(old))
	collects("before")
	if err := os.RemoveAll(filepath.Join(hub.dir, site.AuthorityDir)); err != nil {
		t.Fatal(err)
	}

	next := hub.follow("certificates.md", "holdfast authority")
	awaitText(t, listed, "1 healthy")
	next(2)
	both := hub.visitor("app", "app")
	hub.admit("after add", old, both)
	// The operator misses the step at the site.
	awaitText(t, listed, "1 warning", "n1: the invitation lacks the hub's new authority; copy invitations/north.toml")
	expect(t, "authority switch --dir "+hub.dir, exitFailed, "north: n1: the invitation lacks", "delete its [[site]] table", "--without north")
	shop := t.TempDir() // deploy refuses the loopback addresses of north
	expect(t, "init --secure --tunnel --hub "+filepath.Join(north.dir, site.HubFile)+" --dir "+shop+" n1=n1.invalid", 0)
	expect(t, "deploy --json --via "+hub.dir+" "+shop, exitFailed, `"outcome": "refused"`,
		"outdated invitation: copy "+hub.invitation("north")+" to "+filepath.Join(shop, site.HubFile))
	writeFile(t, filepath.Join(shop, site.HubFile), contentOf(hub.invitation("north")))
	equal(t, "the check of the new invitation", sure(site.Open(shop)).CheckInvitation(hub.dir), nil)
	writeFile(t, filepath.Join(north.dir, site.HubFile), contentOf(hub.invitation("north")))
	expect(t, "authority switch --dir "+hub.dir, exitFailed, "north: n1: the invitation lacks") // it is copied, but not deployed
	var warning strings.Builder
	deployed := newRoot("test")
	deployed.SetContext(t.Context())
	deployed.SetOut(&warning)
	equal(t, "the end of the hub's deployment", warnOfSites(deployed, hub.dir), nil)
	awaitText(t, warning.String, "warning:", "north: n1: the invitation lacks")
	handOut()
	collects("added")

	next(2)
	hub.admit("after switch", both)
	hub.refuse("after switch", old, "unknown authority")
	hub.connect("app").hadNoRefusal(t)
	redial("switched") // the site has taken the authority with a reload

	next(2)
	fresh := hub.visitor("app", "app")
	hub.admit("after finish", both, fresh)
	awaitText(t, listed, "still trusts the authority that the hub has removed")
	handOut()
	collects("finished")
	equal(t, "the authorities of the site", sure(config.PeekHub(hub.invitation("north"))).Hub.Authority+"\n", fresh.authorities)
	if err := errors.Join(steady.FlushTimeout(generous), retain(steadyDevice, "readings/mqtt")); err != nil {
		t.Errorf("a connection has ended: %v", err)
	}
	equal(t, "the reconnects of a context", office.Stats().Reconnects, 0)

	writeFile(t, filepath.Join(hub.dir, "n1", site.CertFile), oldCertificate)
	writeFile(t, filepath.Join(hub.dir, "n1", site.KeyFile), oldKey)
	expect(t, "prepare --dir "+hub.dir, exitFailed, "no authority in")
	expect(t, "reload -c "+hub.config(1), exitFailed, "which their ca.pem lacks", "site north: ")
	expect(t, "reload --allow-loss -c "+hub.config(1), 0)
	hub.refuse("with a certificate of the old authority", fresh, "unknown authority")
	north.restart()
	awaitText(t, func() string { return fmt.Sprint(north.logged()) }, "does not fit the invitation")
}

func TestTheStepsOfAReplacementKeepTheirOrderAndTheOperatorsFiles(t *testing.T) {
	t.Parallel()
	hub, other := newHub(t, 2), newSecureSite(t, 1)
	authorities, keys := filepath.Join(hub.dir, site.AuthorityFile), filepath.Join(hub.dir, site.AuthorityDir, "ca.key")
	oldKey, foreign := contentOf(keys), filepath.Join(other.dir, site.AuthorityFile)
	hub.append(authorities, "# of the office\n"+contentOf(foreign))
	expect(t, "invite lost --dir "+hub.dir+" --output "+filepath.Join(t.TempDir(), "lost.toml"), 0)
	expect(t, "invite east --nats-server hub.example.com:7422 --authority "+foreign+" --dir "+hub.dir, 0)
	east, north := contentOf(hub.invitation("east")), sure(config.PeekHub(hub.invitation("north"))).Hub
	run := func(command string, code int, texts ...string) {
		t.Helper()
		before := contentOf(authorities) + contentOf(keys)
		expect(t, command+" --dir "+hub.dir, code, texts...)
		if code != 0 {
			equal(t, "the files after "+command, contentOf(authorities)+contentOf(keys), before)
		}
	}
	run("authority switch", exitFailed, "begin with `holdfast authority add`")
	run("authority finish", exitFailed, "begin with `holdfast authority add`")
	run("authority add", 0, "which the site north needs", "lost.toml is missing")
	run("authority add", exitFailed, "has a new authority already")
	run("authority finish", exitFailed, "the old authority still signs")
	writeFile(t, keys, oldKey)
	run("authority switch", exitFailed, "lacks the key", "begin again")
	run("authority add", 0)
	run("prepare", 0, "run `holdfast authority switch`")
	run("authority switch", exitFailed, "lost, north: cannot read the reports at the hub", "--without lost,north")
	run("authority switch --without north", exitFailed, "  lost: ", "--without north,lost")
	run("authority switch --without nort", exitUsage, "no [[site]] of that name")
	run("authority switch --without lost,north", 0, "Run `holdfast deploy"+dirFlag(hub.dir)+" --without lost,north`")
	run("authority switch", exitFailed, "signs already")
	run("authority finish", exitFailed, "member n1 still has a certificate from the old authority")
	run("prepare", 0, "member n2", "run `holdfast authority finish`")
	run("authority finish", exitFailed, "--without lost,north")
	run("authority finish --without lost,north", 0)

	equal(t, "the number of authorities", strings.Count(contentOf(authorities), "BEGIN"), 2)
	equal(t, "the operator's authority stays", strings.HasSuffix(contentOf(authorities), "# of the office\n"+contentOf(foreign)), true)
	equal(t, "the old key stays", strings.Contains(contentOf(keys), oldKey), false)
	equal(t, "the invitation to another hub", contentOf(hub.invitation("east")), east)
	north.Authority = strings.TrimSpace(strings.Replace(contentOf(authorities), "# of the office\n", "", 1))
	equal(t, "the invitation", fmt.Sprint(sure(config.PeekHub(hub.invitation("north"))).Hub), fmt.Sprint(north))

	equal(t, "the steps that are left", len(sure(sure(site.Open(hub.dir)).Plan(time.Now()))), 0)

	plain := t.TempDir()
	expect(t, "init --open n1=10.0.0.1 --dir "+plain, 0)
	expect(t, "authority add --dir "+plain, exitFailed, "init --secure")
}

// The sites' reports are all that a hub knows of a site behind NAT, so each step is judged as deploy does.
func TestAHubGetsYourAuthorityAndANewAddressAsTheManualSays(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	hub := newHub(t, 1)
	hub.start("ALL")
	north := newSecureSite(t, 1, "--hub", hub.invitation("north"))
	north.start("READINGS")
	awaitText(t, outputOf(fleetLine(hub.dir)), "1 healthy")
	cmd := newRoot("test")
	cmd.SetContext(t.Context())
	host, authorities := sure(site.Open(hub.dir)).Members[0].Host, filepath.Join(hub.dir, site.AuthorityFile)
	endpoint := func(dir, listen string) []hubtrust.Endpoint {
		chain := hubtrust.ParseCertificates([]byte(contentOf(filepath.Join(dir, "n1", site.CertFile))))
		return []hubtrust.Endpoint{{Member: "n1", Host: host, Listen: listen, Chain: chain}}
	}
	prepareSite := func(change hubtrust.Change, refusal string) {
		t.Helper()
		change.Authorities = hubtrust.ParseCertificates([]byte(contentOf(authorities)))
		cutOff := func() string { return sure(findCutOffSites(cmd, sure(site.Open(hub.dir)), change)).String() }
		hub.follow("certificates.md", "holdfast invite")(1)
		writeFile(t, filepath.Join(north.dir, site.HubFile), contentOf(hub.invitation("north")))
		awaitText(t, cutOff, "north: "+refusal) // it is copied, but not deployed
		north.reload()
		awaitText(t, cutOff, "!north")
	}
	redials := func(reading string) {
		t.Helper()
		hub.restart("ALL")
		north.connect("app").store("readings.north.t", reading)
		awaitText(t, messagesOf(t, hub.connect("admin").js, "ALL"), "="+reading+"@")
	}

	office, listen := t.TempDir(), sure(config.Peek(hub.config(1))).SiteAddress()
	expect(t, "init --secure --cluster office --dir "+office+" n1="+host, 0)
	hub.append(authorities, contentOf(filepath.Join(office, site.AuthorityFile)))
	prepareSite(hubtrust.Change{Before: endpoint(hub.dir, listen), After: endpoint(office, listen)}, `no report shows that it trusts the authority "office"`)
	for _, name := range []string{site.CertFile, site.KeyFile} {
		writeFile(t, filepath.Join(hub.dir, "n1", name), contentOf(filepath.Join(office, "n1", name)))
	}
	expect(t, "prepare --dir "+hub.dir, 0, "is valid")
	redials("certified")

	moved := sure(servers.FreeAddress()) // another host and another port
	addresses := strings.NewReplacer("10.0.0.1:7522", listen, "10.0.0.1:7599", moved).Replace(recipes("sites.md", "toml")[2])
	hub.replace(hub.shared(), "[site_port]\n", "[site_port]\n"+addresses)
	prepareSite(hubtrust.Change{Before: endpoint(hub.dir, listen), After: endpoint(hub.dir, moved)}, "it dials only "+listen)
	hub.replace(hub.shared(), "[site_port]\n", fmt.Sprintf("[site_port]\nlisten = %q\n", moved))
	redials("moved")
}
