package differential

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/cli"
	"holdfast/test/servers"
	"holdfast/test/tier"
)

// Below level 8, the MQTT gateway of nats-server serves the devices. This file goes away with it.

// startAtLevel7 founds an empty cluster whose upgrade from 0.7 is not finalized.
func (e *estate) startAtLevel7() *estate {
	e.t.Helper()
	const backup = "../integration/testdata/mqtt/release-0.7-empty.backup"
	e.writeTables(0, "")
	code := cli.Main("", []string{"restore", "--file", backup, "--config", e.hosts[0].Path(servers.ConfigFile)})
	if code != 0 {
		e.t.Fatalf("restore: exit code %d", code)
	}
	return e.startAll("")
}

// hasRetained checks that so many retained messages were stored, and nothing else. The server deletes one by
// storing an empty message.
func (g *guest) hasRetained(want uint64) error {
	info, err := g.js.StreamInfo("$MQTT_rmsgs")
	if err == nil && (info.State.Msgs != want || info.State.LastSeq != want) {
		return fmt.Errorf("%d retained messages up to sequence %d, want %d", info.State.Msgs, info.State.LastSeq, want)
	}
	return err
}

func TestAPushKeepsRetainedMQTTMessages(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	o, mqtt := newIssuer(t), servers.Address(t)
	a := o.jetStreamAccount("A")
	e := newEstate(t, 1, o.settings(fullResolver, a)+fmt.Sprintf("mqtt { listen: %q }", mqtt)).startAtLevel7()
	client := e.connect(0, a.login())
	e.retain(mqtt, "sensor", a.bearer(), 5)
	e.await("the messages are retained", func() error { return client.hasRetained(5) })
	e.pushNewAccount(o)
	e.must(e.hosts[0].node.Reload())        // the pushed JWT is no change of the server's files
	e.retain(mqtt, "sensor", a.bearer(), 1) // it is stored behind any deletion
	e.await("the messages are kept", func() error { return client.hasRetained(6) })
}

func TestAReloadWithoutALeaderDoesNotWaitForRetainedMQTTMessages(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, shared := range map[string]func() string{
		"plain": func() string { return "" },
		"with one entry": func() string {
			return fmt.Sprintf("leafnodes { listen: '127.0.0.1:-1', remotes [{url: 'nats://%s', account: A}] }\n", servers.Address(t))
		},
	} {
		t.Run(name, func(t *testing.T) {
			e, addresses := newEstate(t, 2, ""), []string{servers.Address(t), servers.Address(t)}
			var files []string
			for i, address := range addresses {
				files = append(files, withAccounts()+shared()+fmt.Sprintf("mqtt { listen: %q, js_api_timeout: '1h' }\n", address))
				e.write(i, files[i])
			}
			leader, _, _ := e.startAtLevel7().roles()
			follower := 1 - leader
			client, settings := e.connect(follower, password("a")), files[follower]
			e.retain(addresses[follower], "a", "a", 20)
			e.await("the messages are retained", func() error { return client.hasRetained(20) })
			e.hosts[leader].node.Kill()

			for _, limit := range []string{"100", "200"} { // the first reload begins before the node misses a leader
				e.write(follower, settings+"max_connections: "+limit)
				reloaded := make(chan error, 1)
				go func() { reloaded <- e.hosts[follower].node.Reload() }()
				select {
				case err := <-reloaded:
					e.must(err)
				case <-time.After(servers.Timeout):
					t.Fatal("the reload waits for a leader")
				}
			}
			e.start(leader)
			e.awaitServing()
			e.await("the messages are kept", func() error { return client.hasRetained(20) })

			// With a leader, the server deletes the messages of a user that is gone.
			e.reload(strings.Replace(settings, "user: a,", "user: other,", 1), follower)
			client = e.connect(leader, password("a"))
			e.await("the messages are deleted", func() error {
				info, err := client.js.StreamInfo("$MQTT_rmsgs")
				if err == nil && info.State.FirstSeq <= 20 {
					return fmt.Errorf("%+v", info.State)
				}
				return err
			})
		})
	}
}
