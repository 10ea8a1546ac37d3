package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// remarksOnBridge returns the errors or the notes of a configuration.
func remarksOnBridge(t *testing.T, text string) string {
	c, err := Load(write(t, "config.toml", text, 0o600), Overrides{})
	if err != nil {
		return "error " + err.Error()
	}
	return fmt.Sprint("valid ", c.Notes())
}

func expectRemark(t *testing.T, lines, got, want string) {
	t.Helper()
	verdict, text, _ := strings.Cut(want, " ")
	if !strings.HasPrefix(got, verdict) || !strings.Contains(got, text) || strings.Contains(got, "hunter2") {
		t.Errorf("%s\n got: %s\nwant: %s", lines, got, want)
	}
}

func TestTheTableOfABridgeIsChecked(t *testing.T) {
	const table = "[[mqtt.bridge]]\nname = 'b'\naddresses = ['127.0.0.1']\nout = ['a/#']\n"
	for lines, want := range map[string]string{
		"in = ['a/#']":                     "valid []",
		"in = ['a/+']\nprotocol = '3.1.1'": "error would send each message back",
		"in = ['b']\nprotocol = '3.1.1'":   "valid may acknowledge a message that it denies",
		"in = ['a/#/b']":                   `error config.toml:5: bridge "b": the topic`,
		"in = ['$share/g/a']":              "error shared subscription",
		"topics = ['b out 0']":             "valid keeps nothing",
		"in = ['b.>']":                     `valid config.toml:5: bridge "b": "b.>" is an MQTT filter here, in which only + and # between slashes are wildcards; if you mean a wildcard, write "b/#"`,
		"topics = ['b up']":                "error a topic is FILTER",
		"remote_prefix = '+/'":             "error no wildcard",
		"cert = 'only.pem'":                "error needs both",
		"no_tls = true\nalpn = 'x'":        "error need TLS",
		"password_file = 'missing'":        "error no such file",
		"password = 'hunter2'":             "error unknown key",
		table:                              "error two bridges have the name b",

		"[[mqtt.bridge]]\naddresses = ['mqtts://u:hunter2@127.0.0.1:1']": "error without a scheme",
	} {
		expectRemark(t, lines, remarksOnBridge(t, table+lines), want)
	}
}

func TestEachKeyOfAMosquittoBridgeIsAppliedUnusedOrRefused(t *testing.T) {
	const block = "connection b\naddress 127.0.0.1:1 ::1:1\ntopic # both 1 a/ \"\" # all\nremote_username u\nremote_password hunter2\n"
	for lines, want := range map[string]string{
		"topic b":                              "valid mosquitto.conf:6: bridge \"b\": the topic \"b\" has QoS 0, so it keeps nothing",
		"topic $SYS/broker/uptime out 0":       "valid do not cross; let a client publish",
		"topic \"\" in 2 here there":           "valid crosses with QoS 1",
		"threshold 5\nstart_type automatic":    "valid no effect: threshold",
		"cleansession true":                    "valid keeps nothing for this site",
		"topic b/*/c out 1":                    `valid write "b/+/c"`,
		"start_type lazy":                      "error mosquitto.conf:6: ",
		"bridge_psk hunter2":                   "error mosquitto.conf:6: ",
		"bridge_psk=hunter2":                   "error mosquitto.conf:6: ",
		"bridge_novelty 1":                     "error mosquitto.conf:6: ",
		"bridge_cafile missing":                "error mosquitto.conf:6: ",
		"keepalive_interval soon":              "error mosquitto.conf:6: ",
		"bridge_protocol_version 5":            "error one of mqttv31, mqttv311, mqttv50",
		"try_private false":                    "valid would send each message back",
		"notification_topic $JS/API/x":         "valid its state is not published here",
		"#holdfast_max_messages_per_s many":    "error mosquitto.conf:6: ",
		"#holdfast_resubscribe never":          "error #holdfast_resubscribe must be one of",
		"#holdfast_resend_retained never":      "error #holdfast_resend_retained must be one of",
		"# holdfast_max_messages_per_s many":   "valid ",
		"topic c/d out 1\ntopic # out 1 c/ x/": `valid mosquitto.conf:7: bridge "b": a message that matches both "c/#" and the earlier topic "c/d"`,
	} {
		file := write(t, "mosquitto.conf", block+lines, 0o600)
		expectRemark(t, lines, remarksOnBridge(t, fmt.Sprintf("mqtt.include = %q", file)), want)
	}
}

func TestABlockThatAsksForNoBacklogIsToldOfIt(t *testing.T) {
	const kept = `the messages of "a/#" wait during an outage`
	for lines, want := range map[string]string{
		"topic a/# out 1\ncleansession true":                           ":5: bridge \"b\": despite cleansession, " + kept,
		"local_cleansession true\ntopic b out 0\ntopic a/# out 2":      ":4: bridge \"b\": despite local_cleansession, " + kept,
		"topic a/# out 0\ncleansession true\nqueue_qos0_messages true": "QoS 0 and remove queue_qos0_messages",

		"topic a/# out 1":                    "",
		"topic a/# out 0\ncleansession true": "",

		"topic a/# out 1\ncleansession true\nlocal_cleansession false": "",
		"topic a/# in 1\nlocal_cleansession true":                      "",
	} {
		file := write(t, "mosquitto.conf", "connection b\naddress 127.0.0.1:1\nbridge_protocol_version mqttv50\n"+lines, 0o600)
		notes := load(t, fmt.Sprintf("mqtt.include = %q", file)).Notes()
		warnings := slices.DeleteFunc(notes, func(p Problem) bool { return !p.Warning })
		if len(warnings) != min(len(want), 1) || !strings.Contains(fmt.Sprint(warnings), want) {
			t.Errorf("%s\n got: %s\nwant: %s", lines, warnings, want)
		}
	}
}

func TestABlockCanTurnOffFetchingAndResending(t *testing.T) {
	type switches struct{ resubscribes, resends bool }
	for line, want := range map[string]switches{
		"":                                {resubscribes: true, resends: true},
		"#holdfast_resubscribe false":     {resends: true},
		"#holdfast_resend_retained false": {resubscribes: true},
	} {
		file := write(t, "mosquitto.conf", "connection b\naddress 127.0.0.1:1\ntopic a/# both 1\n"+line, 0o600)
		c, err := Load(write(t, "config.toml", fmt.Sprintf("mqtt.include = %q", file), 0o600), Overrides{})
		if err != nil {
			t.Fatal(err)
		}
		b := c.Bridges()[0]
		if got := (switches{b.Resubscribes, b.ResendsRetained}); got != want {
			t.Errorf("%q gives %+v, want %+v", line, got, want)
		}
	}
}
