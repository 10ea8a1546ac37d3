package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/farbroker"
	"holdfast/test/servers/farbroker/farserver"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
)

// A link stands for a mount point.
func TestASingleNodeReturnsToAnAbandonedStoreOnlyByOrder(t *testing.T) {
	tier.Long(t)
	site := newRecordedSite(t, 1, declaredStream)
	n := site.nodes[0]
	disks := strings.Split(n.settings, `"`)[1] + "-disk-"
	mount := func(disk string) {
		must(t, errors.Join(os.MkdirAll(disks+disk, 0o700), os.RemoveAll(n.store()), os.Symlink(disks+disk, n.store())))
	}
	mount("old")
	site.startAndPublish(t, 1)
	n.command(t, 0, "backup", "--file", n.path("backup"))
	n.kill(t)
	must(t, os.CopyFS(disks+"new", os.DirFS(disks+"old")))
	mount("new")
	site.startAndPublish(t, 2)
	wantWords(t, n.command(t, 1, "found", "--older", "--yes"), "the node runs")
	n.stop(t)

	mount("old")
	for _, command := range []string{"run", "run", "check"} { // an attempt must not make the store look newer
		wantWords(t, n.command(t, 1, command), "mount the disk that is missing", "holdfast found --older")
	}
	mount("new")
	site.startAndPublish(t, 3)
	n.wantStatusText(t, lossWarning, false)
	n.stop(t)

	mount("old")
	n.command(t, 0, "found", "--older", "--yes")
	n.command(t, 0, "check")
	site.startAndPublish(t, 2)
	n.wantStatusText(t, lossWarning, true)
	n.stop(t)

	for _, disk := range []string{"restored", "restored-again"} {
		mount(disk)
		n.command(t, 0, "restore", "--file", n.path("backup"))
		site.startAndPublish(t, 2)
		n.stop(t)
	}
	mount("old") // the consent is used up
	wantWords(t, n.command(t, 1, "run"), "holdfast found --older")
}

func TestASiteOnRAMDisksReturnsOnceItsDeadMemberIsOffTheList(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, hasWaited := range []bool{false, true} {
		t.Run(fmt.Sprint("has waited ", hasWaited), func(t *testing.T) {
			site := newRecordedSite(t, 4, "")
			all := site.nodes
			first, dead, spare := all[0], all[2], all[3]
			if !(&config.Config{Store: first.store()}).StoreInMemory() {
				t.Skip("the tests run on a disk")
			}
			reload := func(nodes ...*node) {
				site.nodes = nodes
				site.configureAll(t, "", archiveTable+declaredStream)
				for _, n := range all[:2] {
					n.command(t, 0, "reload")
				}
			}
			blackout := func() {
				site.awaitArchives(t)
				for _, n := range site.nodes {
					n.kill(t)
					n.wipe(t)
				}
			}
			const warning = "delete the line of n3"
			site.nodes, site.retired = all[:3], all
			site.configureAll(t, "", archiveTable+declaredStream).startAndPublish(t, 1)
			first.wantStatusText(t, warning, false)
			dead.kill(t)
			first.wantStatusText(t, warning, true)
			first.wantStatusText(t, "a power failure would lose all data", true) // the archives of this test are in RAM
			if hasWaited {
				site.nodes = all[:2]
				blackout()
				for _, n := range site.nodes {
					n.start(t)
				}
				foundWithout(t, site.nodes, dead)
				site.waitReady(t)
			} else {
				for _, n := range all[:2] {
					n.markLeaving(t, site, dead)
					n.command(t, 0, "reload")
				}
				first.wantStatusText(t, "the change is complete", true)
			}
			first.wantStatusText(t, warning, true)

			reload(all[:2]...)
			first.wantStatusText(t, warning, false)
			for sequence := uint64(2); sequence <= 3; sequence++ {
				blackout()
				site.startAndPublish(t, sequence)
			}
			reload(first, all[1], spare)
			spare.start(t)
			site.waitFormed(t)
			blackout()
			site.startAndPublish(t, 4)
		})
	}
}

// foundWithout waits until one of the nodes knows that it has the newest state, and so takes the order.
func foundWithout(t *testing.T, nodes []*node, dead *node) {
	eventually(t, readyLimit, "no member founds", func() (refusals error) {
		for _, n := range nodes {
			e := runToEnd(t, nil, "found", "--without", dead.name, "--yes", "--config", n.path("holdfast.toml"))
			if e.code == 0 {
				return nil
			}
			refusals = errors.Join(refusals, errors.New(e.output))
		}
		return refusals
	})
}

func TestTheEmptySessionOfABridgeIsNoData(t *testing.T) {
	t.Parallel()
	const table = "[[mqtt.bridge]]\nname = 'cloud'\naddresses = [%q]\nno_tls = true\nout = ['up/#']\nin = ['down/#']\n"
	const block = "listener %s %s\nallow_anonymous true\nconnection cloud\naddress %s\ntopic up/# out 1\n%s\n"
	for name, c := range map[string]struct {
		blockLine, stateTopic string
		use                   func(*mqttclient.Client) // nil for a persistent session
	}{
		"table":         {},
		"default topic": {"remote_clientid edge", "$SYS/broker/connection/edge/state", func(d *mqttclient.Client) { d.Publishes(1, "up/a", "1") }},
		"bridged topic": {"notification_topic up/state", "up/state", nil},
		"shared topic":  {"notification_topic state", "state", func(d *mqttclient.Client) { d.Retains("state", "1") }},
	} {
		t.Run(name, func(t *testing.T) {
			site := newRecordedSite(t, 1, "")
			n := site.nodes[0]
			far, err := farserver.Start("127.0.0.1", farbroker.Limits{}, nil)
			must(t, err)
			t.Cleanup(far.Close)
			var address string
			if c.blockLine == "" {
				site.stan = fmt.Sprintf(table, far.Address())
				address = site.listenForMQTT(t, "")[n]
			} else {
				at, file := freeAddress(t), filepath.Join(t.TempDir(), "mosquitto.conf")
				address = at.Address(servers.ClientPort)
				host, port, _ := strings.Cut(address, ":")
				must(t, os.WriteFile(file, fmt.Appendf(nil, block, port, host, far.Address(), c.blockLine), 0o600))
				site.stan = fmt.Sprintf("[mqtt]\nopen_nats = true\ninclude = %q\n", file)
				n.configure(t, site)
			}
			start := func() {
				site.startFormed(t).wantStatusText(t, "bridge cloud: connected", true)
				if c.stateTopic != "" {
					watcher := mqttclient.Connect(t, address, mqttclient.Options{ID: "watcher"}).Subscribes(0, c.stateTopic)
					for state := ""; state != "1"; {
						state = string(watcher.Take().Payload)
					}
				}
			}
			restartAndMove := func(name string) {
				n.stop(t)
				start() // the next process has only the store to judge by
				n.stop(t)
				n.elsewhere = n.path(name)
				n.configure(t, site)
			}
			start()
			restartAndMove("second")
			n.command(t, 0, "check")
			start()
			n.wantStatusText(t, lossWarning, false)
			sensor := mqttclient.Connect(t, address, mqttclient.Options{ID: "sensor", Persistent: c.use == nil})
			if c.use != nil {
				c.use(sensor)
			}
			restartAndMove("third")
			wantWords(t, n.command(t, 1, "check"), "the next start waits")
		})
	}
}

func TestNeitherADrillNorALossDisplacesTheLastGoodBackup(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, event := range []string{"--dir", "--file", "loss"} {
		t.Run(event, func(t *testing.T) {
			site := newRecordedSite(t, 1, declaredStream)
			n, dir := site.nodes[0], t.TempDir()
			place, flag, pattern := "--file="+filepath.Join(dir, "Monday.backup"), "--keep-chains", "kept-*"
			if event == "--dir" {
				place, flag, pattern = "--dir="+dir, "--keep=1", "manifests/*-chain1-*"
			}
			serve := func(sequence uint64) {
				site.startAndPublish(t, sequence)
				n.command(t, 0, "backup", place, flag, "--plain")
				n.command(t, 0, "backup", place, flag)
				n.stop(t)
			}
			serve(1)
			serve(2)
			n.wipe(t)
			if event == "loss" {
				serve(1)
			} else {
				n.command(t, 0, "restore", place)
				serve(3)
			}
			n.wipe(t)
			kept, err := filepath.Glob(filepath.Join(dir, pattern))
			if err != nil || len(kept) != 1 {
				t.Fatalf("kept %q: %v", kept, err)
			}
			if event == "--dir" {
				n.command(t, 0, "restore", place, "--backup", filepath.Base(kept[0]))
			} else {
				n.command(t, 0, "restore", "--file", kept[0])
			}
			site.startAndPublish(t, 3)
		})
	}
}
