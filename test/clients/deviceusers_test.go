package clients

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

const devicesPage = "devices.md"

// deviceSite is a site of one member with the users of the page.
type deviceSite struct {
	*site
	host, port string // for MQTT
	console    string // its address
	// advice is the output of init.
	advice string
}

// newDeviceSite lets prepare write nats.conf, and starts the node.
func newDeviceSite(t *testing.T, prepare func(*deviceSite)) *deviceSite {
	s := &deviceSite{site: newSite(t)}
	m := &servers.Member{Name: "n1"}
	must(t, m.ChooseLoopback())
	s.host, s.port, _ = net.SplitHostPort(address(m, mqttPort))
	s.console = address(m, consolePort)

	command, _, _ := strings.Cut(recipe(t, devicesPage, "holdfast init"), "n1=")
	s.advice = s.run(t, command+"--secure n1="+m.Address(servers.MeshPort))
	s.run(t, recipe(t, devicesPage, "holdfast user add boiler"))
	prepare(s)
	// Another test may have the monitor's port on 127.0.0.1.
	s.replaceIn(t, "n1/holdfast.toml", "[monitor]\nlisten = \"127.0.0.1", "[monitor]\nlisten = \""+s.host)
	s.startAt(t, servers.Here(), "n1.log", holdfast(), "run", "-c", "n1/holdfast.toml")
	s.run(t, "holdfast health -c n1/holdfast.toml --wait 1m")
	return s
}

// client returns a command line for one of Mosquitto's clients. The user "" has no login.
func (s *deviceSite) client(program, user, words string) string {
	line := fmt.Sprintf("%s -h %s -p %s --cafile ca.pem %s", program, s.host, s.port, words)
	if user != "" {
		line += fmt.Sprintf(` -u %[1]s -P "$(cat clients/%[1]s.password)"`, user)
	}
	return line
}

// retained returns the sorted lines "TOPIC PAYLOAD" of so many retained messages.
func (s *deviceSite) retained(t *testing.T, user, filter string, count int) []string {
	t.Helper()
	out := s.run(t, s.client("mosquitto_sub", user, fmt.Sprintf("-t '%s' --retained-only -v -W 60 -C %d", filter, count)))
	return slices.Sorted(strings.SplitSeq(strings.TrimSpace(out), "\n"))
}

func TestDevicesLogInAsUsersAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_sub")
	t.Parallel()
	webSocket := servers.Address(t)
	s := newDeviceSite(t, func(s *deviceSite) {
		conf := recipe(t, devicesPage, "no_auth_user") + fmt.Sprintf("\nwebsocket { listen: %q, no_tls: true }\n", webSocket)
		must(t, os.WriteFile(s.path("nats.conf"), []byte(conf), 0o600))
	})
	t.Run("a device without a login may use WebSocket", func(t *testing.T) {
		modules := filepath.Join(npmProject(t, "testdata/devices", "devices"), "node_modules")
		const script = `require("mqtt").connectAsync(process.argv[1], { reconnectPeriod: 0 }).then((device) => device.end())`
		start(t, []string{"NODE_PATH=" + modules}, tier.Program(t, "node"), "-e", script, "ws://"+webSocket).succeeds()
	})
	t.Run("a short password stays", func(t *testing.T) {
		s.run(t, s.client("mosquitto_pub", "", "-u pump -P secret -q 1 -m on -t sensors/pump/state"))
	})
	t.Run("the users have their rights", s.checkRights)
	t.Run("the commands that init prints work", func(t *testing.T) {
		_, commands, _ := strings.Cut(s.advice, "and publish:\n")
		s.run(t, regexp.MustCompile(`-m open\n$`).ReplaceAllString(commands, "-m open -r"))
		if got := s.retained(t, "device", "sensors/door", 1); got[0] != "sensors/door open" {
			t.Errorf("received %q after:\n%s", got, commands)
		}
	})
}

func TestManyDevicesGetTheirUsersAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_pub")
	t.Parallel()
	s := newDeviceSite(t, func(s *deviceSite) {
		must(t, os.WriteFile(s.path("passwords.txt"), []byte(recipe(t, devicesPage, "door1:")), 0o600))
		s.run(t, recipe(t, devicesPage, "seq -f"))
		s.run(t, recipe(t, devicesPage, "--stdin"))
	})
	const door, freezer = "-u door2 -P 4712-south", `-u freezer300 -P "$(cat clients/freezer300.password)"`
	for words, isAllowed := range map[string]bool{
		freezer + " -t readings/freezer300/air":    true,
		freezer + " -t readings/freezer30/air":     false,
		door + " -t readings/door2/open":           true,
		door + " -t status/door2":                  true,
		door + " -t status/door1":                  false,
		"-u door2 -P 4711-north -t readings/door2": false,
	} {
		out := s.run(t, s.client("mosquitto_pub", "", "-V 5 -q 1 -r -m on "+words)+" || :")
		if strings.Contains(out, "Not authorized") == isAllowed || isAllowed && out != "" {
			t.Errorf("%s: %q", words, out)
		}
	}
}

// deviceCertificates makes an authority, and three certificates for one key.
const deviceCertificates = `
key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
openssl req -x509 $key -keyout devices-ca.key -out devices-ca.pem -subj /CN=devices
openssl req $key -keyout device.key -out device.csr -subj /CN=unused
issue() {
	echo "subjectAltName=DNS:$3" > names
	openssl req -new -key device.key -subj "$2" |
		openssl x509 -req -CA devices-ca.pem -CAkey devices-ca.key -set_serial 1 -extfile names -out "$1.pem"
}
issue subject /CN=boiler unused
issue longer /O=Plant/CN=boiler unused
issue named /CN=unused dashboard`

func TestDevicesLogInWithCertificatesAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_pub")
	tier.Program(t, "openssl")
	t.Parallel()
	type login struct {
		certificate, user, topic string
		isAdmitted               bool
	}
	for mode, logins := range map[string][]login{
		"verify_and_map": {
			{"subject", "", "sensors/boiler/heat", true},
			{"longer", "", "sensors/boiler/heat", false},
			{"named", "", "commands/a", false},
			{"named", "dashboard", "commands/a", true},
			{"", "boiler", "sensors/boiler/heat", false},
		},
		"verify": {
			{"longer", "boiler", "sensors/boiler/heat", true},
			{"subject", "", "sensors/boiler/heat", false},
			{"", "boiler", "sensors/boiler/heat", false},
		},
	} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			s := newDeviceSite(t, func(s *deviceSite) {
				s.run(t, deviceCertificates)
				conf := strings.Replace(recipe(t, devicesPage, "verify_and_map"), "verify_and_map", mode, 1)
				must(t, os.WriteFile(s.path("nats.conf"), []byte(conf), 0o600))
				if out := s.run(t, "holdfast check"); strings.Contains(out, "not checked") {
					t.Errorf("the site lacks a file of the page:\n%s", out)
				}
				installed := strings.NewReplacer("/etc/holdfast/nats.", s.path("n1/nats."), "/etc/holdfast", s.Folder)
				must(t, os.WriteFile(s.path("nats.conf"), []byte(installed.Replace(conf)), 0o600))
			})
			for _, l := range logins {
				words := "-V 5 -q 1 -m on -t " + l.topic
				if l.certificate != "" {
					words += " --key device.key --cert " + l.certificate + ".pem"
				}
				out := s.run(t, s.client("mosquitto_pub", l.user, words)+" || echo refused")
				if (strings.TrimSpace(out) == "") != l.isAdmitted {
					t.Errorf("%+v: %q", l, out)
				}
			}
		})
	}
}

func (s *deviceSite) checkRights(t *testing.T) {
	for _, c := range []struct {
		user, topic string
		isAllowed   bool
	}{
		{"boiler", "sensors/boiler", true},
		{"boiler", "sensors/boiler/heat", true},
		{"boiler", "sensors/pump", false},
		{"dashboard", "commands/boiler/heat", true},
		{"", "sensors/pump", true},
		{"", "sensors/boiler", false},
		{"", "sensors/boiler/heat", false},
		{"", "commands/boiler/heat", false},
	} {
		out := s.run(t, s.client("mosquitto_pub", c.user, "-V 5 -q 1 -r -m on -t "+c.topic))
		if strings.Contains(out, "Not authorized") == c.isAllowed {
			t.Errorf("user %q publishes %s, and gets %q", c.user, c.topic, out)
		}
	}
	if got := s.retained(t, "boiler", "commands/boiler/+", 1); got[0] != "commands/boiler/heat on" {
		t.Errorf("boiler receives %q", got)
	}
	for user, filter := range map[string]string{"boiler": "#", "": "sensors/pump"} {
		if out := s.run(t, s.client("mosquitto_sub", user, "-E -t '"+filter+"'")); !strings.Contains(out, "denied") {
			t.Errorf("user %q subscribes to %s, and gets %q", user, filter, out)
		}
	}
}
