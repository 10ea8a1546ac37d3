package natsembed

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/node/config"
	"holdfast/node/jetstream"
)

func TestCheckNamesTheRuleThatCoversOnlyShortAcks(t *testing.T) {
	const linked = "jetstream { domain: north }\nleafnodes { listen: '127.0.0.1:7522' }\n"
	user := func(permissions string) string {
		return "authorization { users [{user: u, password: p, permissions: {" + permissions + "}}] }\n"
	}
	short := user(`publish: "$JS.ACK.Q.w.>"`)
	const long = "feature_flags { js_ack_fc_v2: true }\n"
	denial := user(`publish: {deny: "$JS.ACK.Q.>"}`)
	sharing := func(exported, imported string) string {
		return `accounts { A { jetstream: on, exports [{service: "` + exported + `"}] }, B { imports [{service: {account: A, subject: "` + imported + `"}}] } }`
	}
	for include, want := range map[string]string{
		linked + short:                                                                                   `the permission "$JS.ACK.Q.w.>" of user "u"`,
		linked + user(`publish: "$JS.FC.Q.>"`):                                                           `"$JS.FC.Q.>"`,
		linked + user(`publish: "$JS.ACK.*.w.*.*.*.*.*"`):                                                `"$JS.ACK.*.w.*.*.*.*.*"`,
		linked + user(`publish: {deny: "$JS.ACK.Q.>"}`):                                                  `the denial "$JS.ACK.Q.>"`,
		linked + user(`publish: ["$JS.ACK.Q.>", "$JS.ACK.south.*.Q.>"]`):                                 `"$JS.ACK.Q.>"`,
		linked + user(`publish: ["$JS.ACK.Q.>", "$JS.ACK.north.*.Q.w.>"]`):                               `"$JS.ACK.Q.>"`,
		linked + sharing("$JS.ACK.Q.>", "$JS.ACK.Q.w.>"):                                                 `the export "$JS.ACK.Q.>" of account "A"`,
		linked + sharing("$JS.ACK.>", "$JS.ACK.Q.w.>"):                                                   `the import "$JS.ACK.Q.w.>" of account "B"`,
		linked + sharing("$JS.ACK.>", "$JS.ACK.>"):                                                       "",
		linked + user(`publish: ["$JS.ACK.Q.w.>", "$JS.ACK.north.*.Q.w.>"]`):                             "",
		linked + user(`publish: ["$JS.ACK.Q.>", "$JS.ACK.`+jetstream.ReplyScope("north", "$G")+`.Q.>"]`): "",
		linked + user(`publish: ["$JS.ACK.Q.>", ">"]`):                                                   "",
		linked + user(`publish: ["$JS.ACK.north.>", "$JS.ACK.hub.*.Q.>", "$JS.FC.hub.*.Q.>"]`):           "",
		linked + user(`publish: ["$JS.*.API.>", "*.*.*.*.*"], subscribe: "$JS.ACK.south.>"`):             "",
		linked + short + "feature_flags { js_ack_fc_v2: false }":                                         "",
		linked + short + "feature_flags { js_ack_fc_v2: true }":                                          "",
		linked + long + denial:                                                                           `the denial "$JS.ACK.Q.>" of user "u" has no effect`,
		long + denial:                                                                                    `with "*.*." before`,
		long + user(`publish: {deny: ["$JS.ACK.Q.>", "$JS.ACK._.*.Q.>"]}`):                               "",
		linked + long + user(`publish: {deny: ["$JS.ACK.Q.>", "$JS.ACK.north.*.Q.>"]}`):                  `the denial "$JS.ACK.Q.>"`,
		linked + user(`publish: {deny: ["$JS.ACK.Q.>", "$JS.ACK.*.*.Q.>"]}`):                             "",
		linked + user(`publish: ["$JS.ACK.Q.w.>", "$JS.ACK.*.*.Q.w.>"]`):                                 "",
		linked + denial + "feature_flags { js_ack_fc_v2: false }":                                        "",
		"jetstream { domain: north }\n" + short:                                                          "",
		"leafnodes { listen: '127.0.0.1:7522' }\n" + short:                                               "",
	} {
		dir := t.TempDir()
		for name, content := range map[string]string{"holdfast.toml": "nats.include = 'included'\n", "included": include} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		cfg, err := config.Load(filepath.Join(dir, "holdfast.toml"), config.Overrides{}, Check)
		if err != nil {
			t.Fatalf("%s: %v", include, err)
		}
		got := ""
		if i := slices.IndexFunc(cfg.Notes(), func(p config.Problem) bool { return strings.Contains(p.Text, "covers only acks") }); i >= 0 {
			got = cfg.Notes()[i].Text
		}
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: the warning is %q, want %q", include, got, want)
		}
	}
}
