package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cli/internal/site"
	"holdfast/node/config"
)

// workstation returns a site whose machines are elsewhere.
func workstation(t *testing.T) *secureSite {
	s := &secureSite{t: t, dir: t.TempDir()}
	expect(t, "init --secure n1=10.0.0.1 n2=10.0.0.2 --dir "+s.dir, 0)
	return s
}

func TestFilesOfTheMachinesBreakNoCommandOnTheWorkstation(t *testing.T) {
	t.Setenv("CREDENTIALS_DIRECTORY", "")
	const credentials = "/run/credentials/absent.service/"
	ownTLS := `tls = { cert = "nats.pem", key = "nats.key" }`
	_, manual, _ := strings.Cut(contentOf("../docs/develop/mqtt.md"), "```\nmqtt {")
	manual, _, _ = strings.Cut(manual, "```")
	for name, c := range map[string]struct {
		edit      func(s *secureSite, natsFile string)
		unchecked []string
	}{
		"the manual's MQTT": {edit: func(s *secureSite, natsFile string) { s.append(natsFile, "mqtt {"+manual) }},
		"a variable and a member's own include": {edit: func(s *secureSite, natsFile string) {
			s.append(natsFile, "CERT = /etc/holdfast/nats.pem\ninclude ./own.conf\n")
			for _, member := range []string{"n1", "n2"} {
				writeFile(t, filepath.Join(s.dir, member, "own.conf"), "pid_file: /run/absent/pid\n")
			}
			s.append(natsFile, "websocket { port: 9443, tls { cert_file: $CERT, key_file: '/etc/holdfast/nats.key', ca_file: /etc/holdfast/ca.pem } }")
		}},
		"a key and an authority of nats.conf": {func(s *secureSite, natsFile string) {
			s.append(natsFile, "mqtt { port: 8883, tls { cert_file: /etc/holdfast/nats.pem, key_file: "+credentials+"key, ca_file: /absent/ca.pem } }")
		}, []string{credentials + "key", "/absent/ca.pem"}},
		"variables for files of the machine": {func(s *secureSite, natsFile string) {
			writeFile(t, filepath.Join(s.dir, "paths.conf"), "CA = /absent/ca.pem\n")
			s.append(natsFile, "CERT = /absent/x.pem\nKEY = /etc/holdfast/nats.key\ninclude paths.conf\n")
			s.append(natsFile, "mqtt { port: 8883, tls { cert_file: $CERT\nkey_file: $KEY, ca_file: $CA } }\n")
			s.append(natsFile, "websocket { port: 9443, tls { cert_file: /etc/holdfast/nats.pem, key_file: $KEY } }")
		}, []string{"/absent/x.pem", "/absent/ca.pem"}},
		"the certificate for sites": {func(s *secureSite, natsFile string) {
			s.append(natsFile, "leafnodes { port: 7522, tls { cert_file: /absent/hub.pem, key_file: /absent/hub.key } }")
		}, []string{"/absent/hub.pem", "/absent/hub.key"}},
		"credentials": {func(s *secureSite, _ string) {
			s.replace(s.shared(), `"cluster.secret"`, `"$CREDENTIALS_DIRECTORY/cluster.secret"`)
			s.replace(s.shared(), "[nats]", "include = ['$CREDENTIALS_DIRECTORY/users.toml']\nstore_key_file = '"+credentials+"store'\n[nats]")
			s.replace(s.config(1), `"nats.key"`, `"${CREDENTIALS_DIRECTORY}/nats.key"`)
			s.replace(s.config(2), ownTLS, `tls = { cert = "/absent/n2.pem", key = "/absent/n2.key" }`)
		}, []string{"/cluster.secret", "/users.toml", credentials + "store", "/nats.key", "/absent/n2.pem"}},
		"the members' own certificates": {func(s *secureSite, _ string) {
			s.replace(s.shared(), `secret_file = "cluster.secret"`, `tls = { cert = "/absent/m.pem", key = "/absent/m.key", ca = "/etc/holdfast/ca.pem" }`)
		}, []string{"/absent/m.key"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := workstation(t)
			c.edit(s, filepath.Join(s.dir, site.NATSFile))
			t.Chdir(s.dir)
			for _, line := range []string{"check", "prepare", "user add sensor --publish a", "user password app", "user add other -c n1/holdfast.toml",
				"invite north", "authority add", "invite north"} {
				expect(t, line, 0)
			}
			expect(t, "check", 0, c.unchecked...)
			_, out := holdfast("check")
			equal(t, "a file is said to be unchecked", strings.Contains(out, "not checked here"), len(c.unchecked) > 0)
			equal(t, "a warning in\n"+out, strings.Contains(out, "warning"), false)
			equal(t, "the invitation's addresses", len(sure(config.PeekHub(s.invitation("north"))).Hub.Addresses), 2)
			if len(c.unchecked) > 0 { // on its machine, the file must be there
				expect(t, "check --store "+t.TempDir()+" -c n2/holdfast.toml", exitFailed)
			}
		})
	}
}

func TestTheWorkstationStillFindsMistakesBesideSuchFiles(t *testing.T) {
	t.Parallel()
	s := workstation(t)
	natsFile := filepath.Join(s.dir, site.NATSFile)
	before := contentOf(natsFile) + "mqtt { port: 8883, tls { cert_file: /absent/a.pem, key_file: /absent/a.key } }\n"
	writeFile(t, filepath.Join(s.dir, "more.conf"), "\n\nmax_paylod: 1\n")
	for mistake, reason := range map[string]string{
		"max_paylod: 1":     natsFile + ":8:",
		"include more.conf": "more.conf:3:",
		"include nats.conf": "includes itself",
		"include lost.conf": "lost.conf",
		"websocket { port: 1, tls { cert_file: /etc/holdfast/ca.pem, key_file: /etc/holdfast/nats.key } }": "does not match",
	} {
		writeFile(t, natsFile, before+mistake)
		expect(t, "prepare --dir "+s.dir, exitFailed, reason)
	}
	writeFile(t, natsFile, "operator: /absent/operator.jwt\n")
	expect(t, "prepare --dir "+s.dir, 0, "not checked here", "/absent/operator.jwt")

	writeFile(t, natsFile, before)
	if err := os.Remove(filepath.Join(s.dir, site.SecretFile)); err != nil {
		t.Fatal(err)
	}
	expect(t, "prepare --dir "+s.dir, exitFailed, "cluster.secret_file")
}
