package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/servers/natsserver"
	"holdfast/test/tier"
)

// uplinked is a site of one node with the stream READINGS, and a hub whose stream ALL sources it.
type uplinked struct {
	t         *testing.T
	site, hub *node // hub is nil if it is nats-server
	office    *client
	sensor    *client
}

// startUplinked lets the hub copy ten messages. With named, the site declares the source's consumer, as in
// the manual.
func startUplinked(t *testing.T, retention string, named, natsHub bool) *uplinked {
	requireHoldfast(t)
	t.Parallel()
	at := freeAddress(t)
	leaf, site := at.Address(servers.ClientPort), newCluster(t, 1)
	u := &uplinked{t: t, site: site.nodes[0]}
	site.include = servers.SiteInclude(leaf, "")
	site.stan = fmt.Sprintf("[[stream]]\nname = \"READINGS\"\nsubjects = [\"readings\"]\nretention = %q\n", retention)
	source := `"name":"READINGS","external":{"api":"$JS.site.API"}`
	if named {
		page, err := os.ReadFile("../../docs/operate/leafnodes.md")
		do(t, err)
		site.stan += regexp.MustCompile(`\[\[stream.consumer]][^\x60]*`).FindString(string(page))
		source += `,"consumer":{"name":"hub","deliver_subject":"to.hub"}`
	}
	if natsHub {
		u.office = withConnection(t, connect(t, startNATSHub(t, leaf)))
	} else {
		hub := newCluster(t, 1)
		hub.include, u.hub = servers.HubInclude(leaf, ""), hub.nodes[0]
		u.hub.configure(t, hub)
		u.office = u.start(u.hub)
	}
	u.site.configure(t, site)
	u.sensor = u.start(u.site)
	wantWords(t, u.office.api("STREAM.CREATE.ALL", `{"name":"ALL","sources":[{`+source+`}]}`), `"did_create":true`)
	u.publish(10)
	u.awaitCopied(10)
	return u
}

// startNATSHub runs nats-server in this process, and returns its URL.
func startNATSHub(t *testing.T, leaf string) string {
	return natsserver.Start(t, servers.HubInclude(leaf, "")).ClientURL()
}

func (u *uplinked) start(n *node) *client {
	n.start(u.t)
	eventually(u.t, readyLimit, "the node does not respond", n.answers)
	return newClient(u.t, n)
}

func (u *uplinked) publish(count int) {
	for _, text := range numbered("reading ", count) {
		u.sensor.mustPublish("readings", text)
	}
}

func (u *uplinked) awaitInfo(c *client, subject, text string) {
	u.t.Helper()
	eventually(u.t, readyLimit, subject+" lacks "+text, func() error {
		m, err := c.nc.Request("$JS.API."+subject, nil, callLimit)
		if err == nil && !strings.Contains(string(m.Data), text) {
			return fmt.Errorf("it is %s", m.Data)
		}
		return err
	})
}

// awaitCopied waits until the hub has so many messages, and a work queue has got their acks.
func (u *uplinked) awaitCopied(count int) {
	u.t.Helper()
	u.awaitInfo(u.office, "STREAM.INFO.ALL", fmt.Sprintf(`"messages":%d,`, count))
	if strings.Contains(u.sensor.api("STREAM.INFO.READINGS", ""), "workqueue") {
		u.awaitInfo(u.sensor, "STREAM.INFO.READINGS", `"messages":0,`)
	}
}

func (u *uplinked) backUp(n *node) (file string) {
	file = filepath.Join(u.t.TempDir(), "backup")
	n.run(u.t, 0, "backup", "--file", file)
	return file
}

func (u *uplinked) restore(n *node, file string) *client {
	n.kill(u.t)
	n.wipe(u.t)
	if e := runToEnd(u.t, nil, "restore", "--file", file, "--config", n.path("holdfast.toml")); e.code != 0 {
		u.t.Fatal(e.output)
	}
	return u.start(n)
}

func eachHub(t *testing.T, test func(t *testing.T, natsHub bool)) {
	t.Parallel()
	t.Run("holdfast", func(t *testing.T) { test(t, false) })
	t.Run("nats-server", func(t *testing.T) { test(t, true) })
}

func TestAHubGetsEveryMessageOfAWipedSite(t *testing.T) {
	tier.Long(t)
	eachHub(t, func(t *testing.T, natsHub bool) {
		t.Parallel()
		for _, retention := range []string{"workqueue", "interest"} {
			t.Run(retention, func(t *testing.T) {
				u := startUplinked(t, retention, true, natsHub)
				u.site.kill(t)
				u.site.wipe(t)
				u.sensor = u.start(u.site)
				u.publish(50)
				u.awaitCopied(60)
			})
		}
	})
}

func TestAHubGetsEveryMessageOfAStoreThatWasPutBack(t *testing.T) {
	tier.Long(t)
	eachHub(t, func(t *testing.T, natsHub bool) {
		t.Parallel()
		for retention, named := range map[string]bool{"limits": false, "workqueue": true} {
			t.Run(retention, func(t *testing.T) {
				u, saved := startUplinked(t, retention, named, natsHub), filepath.Join(t.TempDir(), "store")
				u.site.stop(t)
				do(t, exec.Command("cp", "-a", u.site.store(), saved).Run())
				u.sensor = u.start(u.site)
				u.publish(20)
				u.awaitCopied(30)
				u.site.stop(t)
				do(t, os.RemoveAll(u.site.store()))
				do(t, exec.Command("cp", "-a", saved, u.site.store()).Run())
				u.sensor = u.start(u.site)
				u.publish(25)
				u.awaitCopied(55)
				wantWords(t, u.site.lastLines(100), "this stream has lost messages")
			})
		}
	})
}

func TestBothEndsNameTheGapOfARestoredHubUntilItIsCleared(t *testing.T) {
	tier.Long(t)
	u := startUplinked(t, "workqueue", false, false)
	backup := u.backUp(u.hub)
	u.publish(20)
	u.awaitCopied(30)
	u.office = u.restore(u.hub, backup)
	u.publish(25)
	u.awaitCopied(35)
	for n, text := range map[*node]string{u.hub: `"ALL" of account $G lacks sequences 11-30`, u.site: `"READINGS" of account $G no longer has sequences 11-30`} {
		awaitStatus := func(shown bool) {
			eventually(t, readyLimit, "the status", func() error {
				if e := runToEnd(t, nil, "status", "--monitor", n.monitorAddress()); strings.Contains(e.output, text) != shown {
					return fmt.Errorf("it is %s", e.output)
				}
				return nil
			})
		}
		awaitStatus(true)
		wantWords(t, n.lastLines(100), "first=11 last=30")
		wantWords(t, n.run(t, 0, "losses"), text)
		n.run(t, 0, "losses", "--clear", "--yes")
		awaitStatus(false)
	}
}
