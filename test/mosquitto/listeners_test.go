package mosquitto

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"holdfast/internal/health"
	"holdfast/internal/mqtt/packet"
	"holdfast/node"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// machine is a network namespace with the interfaces lo, vpn0 and modem0, and a node that has not started.
// The names localhost and vpn have an address of each family there.
type machine struct {
	fileSite
	ipProgram string
}

// The addresses of a machine.
const (
	local4, local6 = "127.0.0.1", "::1"
	vpn4, vpn6     = "10.8.0.1", "fd08::1"
	modem4, modem6 = "10.9.0.1", "fd09::1"
)

// ownMachine returns nil if it has run the test in a child process.
func ownMachine(t *testing.T) *machine {
	m := &machine{ipProgram: tier.Program(t, "ip", "/usr/sbin/ip")}
	if !tier.HasOwnMachine(t) {
		return nil
	}
	names := filepath.Join(t.TempDir(), "hosts")
	must(t, os.WriteFile(names, fmt.Appendf(nil, "%s localhost\n%s localhost\n%s vpn\n%s vpn\n", local6, local4, vpn4, vpn6), 0o600))
	must(t, syscall.Mount(names, "/etc/hosts", "", syscall.MS_BIND, ""))
	m.t, m.Node = t, inprocess.New(t, servers.Cluster{Tables: includeTable})
	m.addInterface("vpn0", vpn4, vpn6)
	m.addInterface("modem0", modem4, modem6)
	return m
}

func (m *machine) ip(format string, args ...any) string {
	m.t.Helper()
	line := fmt.Sprintf(format, args...)
	out, err := exec.Command(m.ipProgram, strings.Fields(line)...).CombinedOutput()
	if err != nil {
		m.t.Fatalf("ip %s: %v: %s", line, err, out)
	}
	return string(out)
}

func (m *machine) addInterface(name string, addresses ...string) {
	m.ip("link add %[1]s type veth peer name %[1]sfar", name)
	m.ip("link set %s addrgenmode none", name) // Mosquitto 2.0.11 fails at a link-local address
	m.ip("link set %sfar up", name)
	m.ip("link set %s up", name)
	for _, address := range addresses {
		m.ip("address add %s dev %s nodad", address, name)
		// Linux adds the route of an IPv6 address in the background.
		wait.Until(m.t, servers.Timeout, "the route to "+address, func() bool {
			return strings.Contains(m.ip("route show table all"), "local "+address+" ")
		})
	}
}

// fileOf returns listeners on port 1883. Each argument continues such a line, and has a semicolon before each further line.
// A listener puts its number in front of the client IDs that it assigns.
func fileOf(listeners ...string) string {
	text := "allow_anonymous true\n"
	for i, rest := range listeners {
		text += fmt.Sprintf("listener 1883 %s\nlistener_auto_id_prefix %d-\n", strings.ReplaceAll(rest, ";", "\n"), i)
	}
	return text
}

func (m *machine) start(listeners ...string) {
	m.t.Helper()
	m.Write("mosquitto.conf", fileOf(listeners...))
	m.Start()
	m.AwaitServing()
}

const nobody = -1

// listenerOf returns the number of the listener that admits a device at an address, or nobody.
func listenerOf(host string) (number int) {
	socket, err := net.Dial("tcp", net.JoinHostPort(host, "1883"))
	if err != nil {
		return nobody
	}
	conn := mqttclient.Over(socket, packet.V5)
	defer conn.Close()
	number = nobody
	if conn.Send(&packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: packet.V5, CleanStart: true}}) == nil {
		if p, err := conn.Read(); err == nil && !p.Reason.Failed() {
			_, _ = fmt.Sscanf(p.Properties.AssignedClientID, "%d-", &number) // any other ID leaves it at nobody
		}
	}
	return number
}

func (m *machine) awaitListener(host string, number int) {
	m.t.Helper()
	wait.Until(m.t, servers.Timeout, fmt.Sprint("listener ", number, " at ", host), func() bool { return listenerOf(host) == number })
}

// awaitClosed waits until the status has one warning for each of these parts of a remedy, and no other of that kind.
func (m *machine) awaitClosed(remedies ...string) {
	m.t.Helper()
	must(m.t, wait.Poll(servers.Timeout, func() error {
		var got []string
		for _, p := range m.Status().Problems {
			if p.Kind == health.MQTTListener {
				got = append(got, p.Remedy)
			}
		}
		matches := len(got) == len(remedies)
		for i := 0; matches && i < len(got); i++ {
			matches = strings.Contains(got[i], remedies[i])
		}
		if !matches {
			return fmt.Errorf("the status has the remedies %q, want %q", got, remedies)
		}
		return nil
	}))
}

func TestAListenerFollowsAnInterfaceThatIsMadeAnew(t *testing.T) {
	tier.Long(t)
	m := ownMachine(t)
	if m == nil {
		return
	}
	m.start(";bind_interface vpn0", modem4+";bind_interface modem0")
	m.ip("link delete vpn0")
	m.addInterface("vpn0", vpn4)
	m.awaitListener(vpn4, 0)
	m.ip("address add 10.8.0.2 dev vpn0")
	m.awaitListener("10.8.0.2", 0)

	m.ip("link delete modem0")
	m.awaitClosed("bring modem0 up")
	m.Shutdown()
	m.addInterface("modem0") // its address comes later
	m.Start()
	m.awaitClosed("bring modem0 up")
	must(t, m.Reload())
	m.ip("address add %s dev modem0", modem4)
	m.awaitListener(modem4, 1)
	m.awaitClosed()
}

func TestTheStatusWarnsOfAListenerThatNobodyCanReach(t *testing.T) {
	tier.Long(t)
	m := ownMachine(t)
	if m == nil {
		return
	}
	m.start(";bind_interface vpn0")
	for _, file := range []string{"bind_interface vpn0\n", fileOf(local4 + ";bind_interface vpn0"), fileOf("localhost;bind_interface vpn0")} {
		m.edit("mosquitto.conf", file)
		m.awaitClosed("remove bind_interface")
		for _, host := range hosts {
			if conn, err := net.Dial("tcp", net.JoinHostPort(host, "1883")); err == nil {
				t.Errorf("%q is open at %s (%v)", file, host, conn.Close())
			}
		}
		m.edit("mosquitto.conf", fileOf(local4+";bind_interface lo", ";bind_interface vpn0"))
		m.awaitClosed()
	}
}

func TestAReloadWithAMistypedListenerFails(t *testing.T) {
	tier.Long(t)
	m := ownMachine(t)
	if m == nil {
		return
	}
	m.start(";bind_interface vpn0")
	m.Write("mosquitto.conf", fileOf(";bind_interface vpn0", ";bind_interface modem9"))
	if err := m.Reload(); !strings.Contains(fmt.Sprint(err), "bring modem9 up") {
		t.Errorf("a reload with a further listener that stays closed: %v", err)
	}
	m.address = vpn4 + ":1883"
	device := m.logIn(loginOf("", "device"), "news")
	for _, typo := range []string{";bind_interface vpn9", "vpn.invalid"} {
		m.Write("mosquitto.conf", fileOf(typo))
		if err := m.Reload(); !strings.Contains(fmt.Sprint(err), "disconnect them first") {
			t.Fatalf("a reload with %q: %v", typo, err)
		}
		m.logIn(loginOf("", "publisher")).publish("news")
		device.expect("news")
	}
}

func TestAListenerOpensWhenItsPortBecomesFree(t *testing.T) {
	tier.Long(t)
	m := ownMachine(t)
	if m == nil {
		return
	}
	m.start(local4)
	other, err := net.Listen("tcp", vpn4+":1883")
	must(t, err)
	m.Write("mosquitto.conf", fileOf(local4, vpn4))
	if err := m.Reload(); !strings.Contains(fmt.Sprint(err), "stop Mosquitto") {
		t.Errorf("a reload with a port that is in use: %v", err)
	}
	m.awaitClosed("stop Mosquitto")
	must(t, other.Close())
	m.awaitListener(vpn4, 1)
	m.awaitClosed()
}

func TestDevicesStayWhenAnotherListenerJoinsTheirPort(t *testing.T) {
	tier.Long(t)
	m := ownMachine(t)
	if m == nil {
		return
	}
	m.start(local4)
	m.address = local4 + ":1883"
	local := m.logIn(loginOf("", "local"), "news")
	m.edit("mosquitto.conf", fileOf(local4, ";bind_interface vpn0"))
	m.address = vpn4 + ":1883"
	remote := m.logIn(loginOf("", "remote"))
	m.edit("mosquitto.conf", fileOf(modem4+";bind_interface modem0", ";bind_interface vpn0", local4))
	remote.publish("news")
	local.expect("news")

	m.Write("mosquitto.conf", fileOf(";bind_interface vpn0", local4, "10.7.0.1;bind_interface later0"))
	if err := m.Reload(); !strings.Contains(fmt.Sprint(err), "only in part") {
		t.Errorf("a reload with a listener that has to wait: %v", err)
	}
	m.awaitClosed("bring later0 up")
}

func TestCheckForeseesWhichListenersOpen(t *testing.T) {
	tier.Long(t)
	m := ownMachine(t)
	if m == nil {
		return
	}
	for _, c := range []struct {
		own       string // mqtt.listen
		listeners []string
		want      string // of the refusal or the warning
		starts    bool
	}{
		{"", []string{";bind_interface vpn0", modem4}, "give each its own bind_interface", false},
		{"[::1]:1883", []string{local4, local6}, "the same port", false},
		{"127.0.0.1:1883", []string{"::1", ";bind_interface vpn0"}, "the same port", false},
		{"127.0.0.1:1883", []string{vpn4, "::"}, "", true},
		{"", []string{";bind_interface later0"}, "does not have the interface later0", true},
		{"", []string{"10.8.0.2;bind_interface vpn0"}, "does not have 10.8.0.2 now, so the listener stays closed", true},
		{"", []string{";bind_interface vpn0"}, "only devices that arrive through vpn0", true},
		{"", []string{"localhost;bind_interface vpn0"}, "no device can reach", true},
		{"", []string{";bind_interface vpn0:1"}, "vpn0:1 is the label of an address", false},
	} {
		m.Description.Tables = fmt.Sprintf("%slisten = %q\n", includeTable, c.own)
		m.Configure()
		m.Write("mosquitto.conf", fileOf(c.listeners...))
		cfg, err := config.Load(m.File, m.Overrides, node.Check)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(cfg.Notes())
			m.Start()
			m.Shutdown()
		}
		if (err == nil) != c.starts || !strings.Contains(got, c.want) {
			t.Errorf("%+v: check says %s", c, got)
		}
	}
}

var hosts = []string{local4, local6, vpn4, vpn6, modem4, modem6}

// sample is a listener with the addresses that it names, and the further address of its name.
type sample struct {
	text    string
	named   []string
	further string
}

var samples = []sample{
	{"", hosts, ""},
	{"0.0.0.0", []string{local4, vpn4, modem4}, ""},
	{"::", []string{local6, vpn6, modem6}, ""},
	{local4, []string{local4}, ""},
	{local6, []string{local6}, ""},
	{"localhost", []string{local4}, local6},
	{"localhost;socket_domain ipv6", []string{local6}, ""},
	{";bind_interface lo", []string{local4, local6}, ""},
	{";bind_interface vpn0", []string{vpn4, vpn6}, ""},
	{";bind_interface vpn0;socket_domain ipv4", []string{vpn4}, ""},
	{"vpn;bind_interface vpn0", []string{vpn4}, vpn6},
	{";bind_interface modem0", []string{modem4, modem6}, ""},
}

// ownersOf is the model. A file is valid unless two listeners name one address. An address leads to the listener
// that names it, or else to the listener whose name has it.
func ownersOf(file []sample) (owners map[string]int, isValid bool) {
	owners = map[string]int{}
	for i, l := range file {
		if l.further != "" {
			owners[l.further] = i
		}
	}
	var named []string
	for i, l := range file {
		for _, host := range l.named {
			if slices.Contains(named, host) {
				return nil, false
			}
			named, owners[host] = append(named, host), i
		}
	}
	return owners, true
}

func textsOf(file []sample) (texts []string) {
	for _, l := range file {
		texts = append(texts, l.text)
	}
	return texts
}

func (m *machine) compareOwners(file []sample, hasVPN bool) error {
	owners, _ := ownersOf(file)
	for _, host := range hosts {
		want, isOwned := owners[host]
		if !isOwned || (!hasVPN && (host == vpn4 || host == vpn6)) {
			want = nobody
		}
		if got := listenerOf(host); got != want {
			return fmt.Errorf("with the listeners %q, %s leads to number %d, want %d", textsOf(file), host, got, want)
		}
	}
	return nil
}

func TestEachAddressLeadsToItsListenerAfterRandomActions(t *testing.T) {
	tier.Long(t)
	m := ownMachine(t)
	if m == nil {
		return
	}
	random := rand.New(rand.NewPCG(1, 1))
	file, hasVPN := samples[5:6], true
	m.start(textsOf(file)...)
	for range 80 {
		switch action := random.IntN(20); {
		case action == 0:
			if hasVPN = !hasVPN; hasVPN {
				m.addInterface("vpn0", vpn4, vpn6)
			} else {
				m.ip("link delete vpn0")
			}
			must(t, wait.Poll(servers.Timeout, func() error { return m.compareOwners(file, hasVPN) }))
		case action < 3:
			m.Shutdown()
			m.start(textsOf(file)...)
		default:
			var next []sample
			for range 1 + random.IntN(3) {
				next = append(next, samples[random.IntN(len(samples))])
			}
			m.Write("mosquitto.conf", fileOf(textsOf(next)...))
			_, checkErr := config.Load(m.File, m.Overrides, node.Check)
			_ = m.AllowLoss() // the node may still count the last probes as devices; the reload repeats any error
			_, isValid := ownersOf(next)
			err := m.Reload()
			isApplied := err == nil || (!hasVPN && strings.Contains(err.Error(), "bring vpn0 up")) // an added listener has to wait
			if isApplied != isValid || (checkErr == nil) != isValid {
				t.Fatalf("the listeners %q are valid: %t; check says %v, and the reload %v", textsOf(next), isValid, checkErr, err)
			}
			if isValid {
				file = next
			}
		}
		must(t, m.compareOwners(file, hasVPN))
	}
}

func TestAFurtherAddressYieldsToWhoeverHasIt(t *testing.T) {
	tier.Long(t)
	m := ownMachine(t)
	if m == nil {
		return
	}
	other, err := net.Listen("tcp", "[::1]:1883")
	must(t, err)
	m.start("localhost")
	must(t, other.Close())
	must(t, m.Reload())
	if got := listenerOf(local6); got != 0 {
		t.Errorf("after a reload, the free address leads to %d", got)
	}

	m.address = "[::1]:1883"
	m.logIn(loginOf("", "device"))
	m.Write("mosquitto.conf", fileOf(local4))
	if err := m.Reload(); !strings.Contains(fmt.Sprint(err), "must connect to 127.0.0.1:1883") {
		t.Errorf("a reload that closes the address of a device: %v", err)
	}

	m.Shutdown()
	m.Description.Include = "websocket { listen: '[::1]:1883', no_tls: true }" // it opens after the listeners of the file
	m.Configure()
	m.start("localhost")
}

func TestMosquittoListensAtTheSameAddresses(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto", tools+"usr/sbin/mosquitto")
	m := ownMachine(t)
	if m == nil {
		return
	}
	admitting := func() (open []string) {
		return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
			conn, err := net.Dial("tcp", net.JoinHostPort(host, "1883"))
			return err != nil || conn.Close() != nil
		})
	}
	for _, listeners := range [][]string{
		{"localhost"}, {"localhost;socket_domain ipv6"}, {"vpn"}, {";bind_interface vpn0", local4},
		{"localhost", ";bind_interface vpn0", ";bind_interface modem0"},
	} {
		var theirs []string
		t.Run("Mosquitto", func(t *testing.T) {
			text, last := strings.ReplaceAll(fileOf(listeners...), "listener_auto_id_prefix", "#"), servers.Address(t)
			runMosquitto(t, text+listenerAt(last), last)
			theirs = admitting()
		})
		m.start(listeners...)
		if ours := admitting(); len(ours) == 0 || !slices.Equal(ours, theirs) {
			t.Errorf("with the listeners %q, Mosquitto listens at %q, and the node at %q", listeners, theirs, ours)
		}
		m.Shutdown()
	}
}
