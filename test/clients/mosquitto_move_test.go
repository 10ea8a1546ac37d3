package clients

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

const movePage = "mosquitto.md"

// mosquittoFiles makes the files of a site. The devices trust only the root, and an intermediate has signed all certificates.
const mosquittoFiles = `
issue() {
	openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $1.key -utf8 -subj "$2" -out request
	echo "$3" > extensions
	openssl x509 -req -in request -extfile extensions -out $1.pem $4
}
issue root /CN=root basicConstraints=CA:true "-signkey root.key"
issue ca /CN=plant basicConstraints=CA:true "-CA root.pem -CAkey root.key -set_serial 1"
signed="-CA ca.pem -CAkey ca.key -set_serial"
issue server /CN=broker "subjectAltName=IP:$NAMED_HOST,IP:$SUBJECT_HOST" "$signed 2"
issue boiler "/O=Müller, Inc./CN=boiler/emailAddress=a@b.test" basicConstraints=CA:false "$signed 3"
issue stolen /CN=boiler basicConstraints=CA:false "$signed 4"
cat ca.pem root.pem > chain.pem
printf '[ca]\ndefault_ca=own\n[own]\ndatabase=index\ncertificate=ca.pem\nprivate_key=ca.key\ndefault_md=sha256\n' > ca.cnf
touch index passwd
mosquitto_passwd -b passwd pump secret
mosquitto_passwd -H sha512 -b passwd dashboard old
cat > acl <<'END'
pattern write sensors/%u
pattern read commands/%u
user dashboard
topic #
topic read $SYS/#
user emailAddress=a@b.test,CN=boiler,O=M\C3\BCller\, Inc.
topic sensors/subject
END
mkdir conf.d
certificates="cafile chain.pem\ncertfile server.pem\nkeyfile server.key\ncrlfile crl.pem\nrequire_certificate true"
printf "listener $NAMED_PORT $NAMED_HOST\n$certificates\nuse_identity_as_username true\n" > conf.d/named.conf
printf "listener $SUBJECT_PORT $SUBJECT_HOST\n$certificates\nuse_subject_as_username true\n" > conf.d/subject.conf
cat > mosquitto.conf <<END
user $(id -un)
persistence true
persistence_location $PWD/
password_file $PWD/passwd
acl_file $PWD/acl
include_dir $PWD/conf.d
listener $PLAIN_PORT $PLAIN_HOST
END`

func revocationOf(name string) string {
	return "openssl ca -config ca.cnf -revoke " + name + ".pem; openssl ca -config ca.cnf -gencrl -crldays 90 -out crl.pem\n"
}

// movingSite runs scripts that know the addresses of its listeners.
type movingSite struct {
	*site
	variables string
	addresses map[string]string
}

func newMovingSite(t *testing.T) *movingSite {
	s := &movingSite{site: newSite(t), addresses: map[string]string{}}
	for name, directory := range map[string]string{"mosquitto": "sbin/", "mosquitto_passwd": "bin/"} {
		program, err := filepath.Abs(tier.Program(t, name, root+".tools/mosquitto/usr/"+directory+name))
		must(t, err)
		s.variables += fmt.Sprintf("PATH=$PATH:'%s'\n", filepath.Dir(program))
	}
	for _, name := range []string{"PLAIN", "NAMED", "SUBJECT", "WEB", "NATS", "MONITOR"} {
		s.addresses[name] = servers.Address(t)
		host, port, _ := net.SplitHostPort(s.addresses[name])
		s.variables += fmt.Sprintf("%[1]s_HOST=%[2]s %[1]s_PORT=%[3]s %[1]s='-h %[2]s -p %[3]s'\n", name, host, port)
	}
	s.do(t, mosquittoFiles+"\n"+revocationOf("stolen"))
	return s
}

func (s *movingSite) do(t *testing.T, script string) string {
	t.Helper()
	return strings.TrimSpace(s.run(t, s.variables+script))
}

func (s *movingSite) startBroker(t *testing.T, command string) *program {
	broker := start(t, nil, s.shell(s.variables+"exec "+command)...)
	broker.await("its port", func() error {
		conn, err := net.Dial("tcp", s.addresses["PLAIN"])
		if err == nil {
			conn.Close()
		}
		return err
	})
	return broker
}

const asBoiler = " --cafile root.pem --cert boiler.pem --key boiler.key"

// checkLogins takes the arguments of publishers, and whether each may publish.
func (s *movingSite) checkLogins(t *testing.T, publishers map[string]bool) {
	t.Helper()
	for words, isAllowed := range publishers {
		if out := s.do(t, "mosquitto_pub -V 5 -q 1 -m on "+words+" || echo refused"); (out == "") != isAllowed {
			t.Errorf("%s: %q", words, out)
		}
	}
}

func TestASiteMovesFromMosquittoAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_sub")
	tier.Program(t, "openssl")
	t.Parallel()
	s := newMovingSite(t)
	const pump, dashboard = "$PLAIN -u pump -P secret", "$PLAIN -u dashboard -P old"
	publishers := map[string]bool{
		pump + " -t sensors/pump":                                                       true,
		pump + " -t sensors/boiler":                                                     false,
		"$PLAIN -u pump -P wrong -t sensors/pump":                                       false,
		"$PLAIN -t sensors/pump":                                                        false,
		"$NAMED -t sensors/boiler" + asBoiler:                                           true,
		"$NAMED -u dashboard -P old -t a" + asBoiler:                                    false,
		"$SUBJECT -t sensors/subject" + asBoiler:                                        true,
		"$NAMED -t sensors/boiler --cafile root.pem":                                    false,
		"$NAMED -t sensors/boiler --cafile root.pem --cert stolen.pem --key stolen.key": false,
	}
	old := s.startBroker(t, "mosquitto -c mosquitto.conf")
	s.checkLogins(t, publishers)
	s.do(t, "mosquitto_sub -c -i p1 -q 1 -E -t '#' "+pump+"; mosquitto_pub -q 1 -t commands/pump -m queued "+dashboard)
	s.do(t, "mosquitto_pub -q 1 -r -t sensors/pump -m retained "+pump)

	step := func(text string) string {
		local := strings.NewReplacer("/etc/mosquitto", s.Folder, "systemctl stop --job-mode=ignore-dependencies mosquitto", "")
		return strings.TrimSpace(local.Replace(recipe(t, movePage, text)))
	}
	s.do(t, step("holdfast check --mosquitto"))
	must(t, old.command.Process.Signal(os.Interrupt))
	old.succeeds()
	s.do(t, step("--from-mosquitto /etc/mosquitto/mosquitto.conf --store"))
	monitor := " --monitor " + s.addresses["MONITOR"]
	s.startBroker(t, step("holdfast run")+" --listen "+s.addresses["NATS"]+monitor)
	s.do(t, "holdfast health --wait 1m"+monitor)

	s.checkLogins(t, publishers)
	for words, want := range map[string]string{
		pump + " -c -i p1 -t other": "queued", dashboard + " -t '#'": "retained", dashboard + " -t '$SYS/broker/uptime'": "seconds",
	} {
		if out := s.do(t, "mosquitto_sub -C 1 -W 60 "+words); !strings.HasSuffix(out, want) {
			t.Errorf("%s: got %q, want %s", words, out, want)
		}
	}

	s.do(t, `printf "listener $WEB_PORT $WEB_HOST\nprotocol websockets\n" > conf.d/web.conf; mosquitto_passwd -b passwd valve new`)
	s.do(t, revocationOf("boiler")+"holdfast reload"+monitor)
	s.checkLogins(t, map[string]bool{"$PLAIN -u valve -P new -t sensors/valve": true, "$NAMED -t sensors/boiler" + asBoiler: false})
	modules := filepath.Join(npmProject(t, "testdata/devices", "devices"), "node_modules")
	const script = `require("mqtt").connectAsync(process.argv[1], { reconnectPeriod: 0, protocolId: "MQIsdp", protocolVersion: 3 })
		.then((device) => device.end())`
	start(t, []string{"NODE_PATH=" + modules}, tier.Program(t, "node"), "-e", script, "ws://valve:new@"+s.addresses["WEB"]).succeeds()
}
