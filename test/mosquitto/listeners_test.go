package mosquitto

import (
	"fmt"
	"net"
	"os/exec"
	"strings"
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
	m.t, m.Node = t, inprocess.New(t, servers.Cluster{Tables: includeTable})
	m.addInterface("vpn0", vpn4, vpn6)
	m.addInterface("modem0", modem4, modem6)
	return m
}

func (m *machine) ip(format string, args ...any) {
	m.t.Helper()
	if out, err := exec.Command(m.ipProgram, strings.Fields(fmt.Sprintf(format, args...))...).CombinedOutput(); err != nil {
		m.t.Fatalf("ip %s: %v: %s", fmt.Sprintf(format, args...), err, out)
	}
}

func (m *machine) addInterface(name string, addresses ...string) {
	m.ip("link add %[1]s type veth peer name %[1]sfar", name)
	m.ip("link set %s addrgenmode none", name) // Mosquitto 2.0.11 fails at a link-local address
	m.ip("link set %sfar up", name)
	m.ip("link set %s up", name)
	for _, address := range addresses {
		m.ip("address add %s dev %s nodad", address, name)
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

	m.edit("mosquitto.conf", fileOf(";bind_interface vpn0", local4, "10.7.0.1;bind_interface later0"))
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
