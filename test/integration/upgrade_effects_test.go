package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// A line of `holdfast upgrade` is left out only if every member knows that it does not apply.
func TestUpgradeNamesTheEffectsThatMayApplyToAnyMember(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := newCluster(t, 3)
	c.nodes[0].restore(t, "testdata/mqtt/release-0.8-empty.backup", nil)
	asked := c.startFormed(t)
	other := c.nodes[0]
	if other == asked {
		other = c.nodes[1]
	}
	const device, bridge, republish, file = "MQTT filter", "clear old commands first", "republished", "mosquitto.conf"
	await := func(want ...string) {
		t.Helper()
		eventuallyPrints(t, "the effects", func() error {
			text := asked.run(t, 0, "upgrade")
			var got []string
			for _, word := range []string{device, bridge, republish, file} {
				if strings.Contains(text, word) {
					got = append(got, word)
				}
			}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				return fmt.Errorf("it names %q, want %q:\n%s", got, want, text)
			}
			return nil
		})
	}
	await()

	c.stan = fmt.Sprintf("[[mqtt.bridge]]\nname = 'cloud'\naddresses = [%q]\nno_tls = true\nout = ['up/#']\n", servers.Address(t))
	other.configure(t, c)
	other.reload(t)
	await(device, bridge)

	newClient(t, asked).create(jetstream.StreamConfig{Replicas: 3, RePublish: &jetstream.RePublish{Source: ">", Destination: "copy.>"}})
	await(device, bridge, republish)
	plan := asked.run(t, 1, "upgrade", "--finalize") // nobody confirms
	check(t, "the plan names a file", strings.Contains(plan, file), false)
	beforeFormats, _, _ := strings.Cut(plan, "formats")
	wantWords(t, beforeFormats, bridge)

	other.kill(t)
	await(device, bridge, republish, file)
}
