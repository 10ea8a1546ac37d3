package cli

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cli/internal/site"
	"holdfast/test/servers"
	"holdfast/test/tier"
)

// eachKeptRelease runs a test for each release whose site directories are kept.
func eachKeptRelease(t *testing.T, test func(t *testing.T, edge, north string)) {
	for _, release := range []string{"0.5", "0.6", "0.7", "0.8", "0.9", "0.9-rsa", "1.0", "1.1", "2.0"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			edge, north := sitesOfRelease(t, release)
			test(t, edge, north)
		})
	}
}

// sitesOfRelease unpacks two directories that a release wrote. The hub edge has three members, the added user
// sensor, and the invitation of north. The site north was made from that invitation. Their keys guard nothing.
func sitesOfRelease(t *testing.T, release string) (edge, north string) {
	dir := t.TempDir()
	sure(exec.Command("tar", "-xzf", "internal/site/testdata/release-"+release+".tar.gz", "-C", dir).Output())
	return filepath.Join(dir, "edge"), filepath.Join(dir, "north")
}

func TestSitesOfEarlierReleasesPassTheCheck(t *testing.T) {
	t.Parallel()
	eachKeptRelease(t, passTheCheck)
}

func passTheCheck(t *testing.T, edge, north string) {
	for _, dir := range []string{edge, north} {
		expect(t, "prepare --dir "+dir, 0) // it renews the certificates when their time has come
		for _, m := range sure(site.Open(dir)).Members {
			expect(t, "check -c "+m.ConfigFile(), 0, "is valid")
		}
	}
}

func TestAnInvitationOfAnEarlierReleaseJoinsItsHub(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	eachKeptRelease(t, joinTheHub)
}

func joinTheHub(t *testing.T, dir, _ string) {
	hub := &secureSite{t: t, dir: dir}

	// Only the addresses and the store change, so that one member runs here.
	sitePort := sure(servers.FreeAddress())
	hub.replace(hub.shared(), `{ name = "n2", host = "n2.test" },`, "")
	hub.replace(hub.shared(), `{ name = "n3", host = "n3.test" },`, "")
	hub.replace(hub.shared(), "n1.test", strings.Split(sitePort, ":")[0])
	hub.replace(hub.shared(), "[site_port]", fmt.Sprintf("[site_port]\nlisten = %q", sitePort))
	hub.replace(hub.config(1), "/var/lib/holdfast", t.TempDir())
	for _, address := range []string{"0.0.0.0:4222", "0.0.0.0:8443", "127.0.0.1:8222"} {
		hub.replace(hub.config(1), address, sure(servers.FreeAddress()))
	}
	if mqtt := "0.0.0.0:8883"; strings.Contains(contentOf(hub.shared()), mqtt) {
		hub.replace(hub.shared(), mqtt, sure(servers.FreeAddress()))
	}
	hub.replace(hub.invitation("north"), `n1.test:7522", "n2.test:7522", "n3.test:7522`, sitePort)
	expect(t, "prepare --dir "+dir, 0)
	hub.start("ALL", "COMMANDS/to-north")

	north := newSecureSite(t, 1, "--hub", hub.invitation("north"))
	north.start("READINGS", "COMMANDS", "KV_settings")
	north.connect("app").store("readings.north.t", "1")
	sensor := hub.connect("sensor")
	sensor.store("commands.north.x", "2")
	sure(sure(sensor.js.KeyValue(t.Context(), "settings")).PutString(t.Context(), "mode", "eco"))
	atNorth := north.connect("admin")
	awaitText(t, messagesOf(t, hub.connect("admin").js, "ALL"), "[readings.north.t=1@north]")
	awaitText(t, messagesOf(t, atNorth.js, "COMMANDS"), "[commands.north.x=2]")
	awaitText(t, messagesOf(t, atNorth.js, "KV_settings"), "[$KV.settings.mode=eco]")
}
