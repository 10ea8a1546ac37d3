package natsembed

import (
	"slices"
	"testing"

	"holdfast/node/config"
)

func includeMQTT(t *testing.T, settings string) *included {
	t.Helper()
	in, err := include(t, "jetstream { domain: site }\nmqtt { port: 1883\n"+settings+" }")
	if err != nil {
		t.Fatal(err)
	}
	return in
}

func TestTimeoutsOfTheGatewayAreNamedUnlessItStays(t *testing.T) {
	for _, key := range []string{"ack_wait", "ackwait", "js_api_timeout", "api_timeout"} {
		for domain, want := range map[string][]string{"site": {"mqtt." + key + " (without the MQTT gateway)"}, "hub": nil} {
			in := includeMQTT(t, key+`: "5s", js_domain: `+domain)
			if got := in.ignored(config.Default()); !slices.Equal(got, want) {
				t.Errorf("with js_domain %s, the node ignores %q, want %q", domain, got, want)
			}
		}
	}
}

func TestChangedRulesForQoS2NeedARestart(t *testing.T) {
	for _, key := range []string{"reject_qos2_publish", "downgrade_qos2_subscribe"} {
		pending := pendingChanges(includeMQTT(t, ""), includeMQTT(t, key+": true"), leafChange{})
		if !slices.Equal(pending, []string{"mqtt"}) {
			t.Errorf("after a change of %s, %q need a restart", key, pending)
		}
	}
}
