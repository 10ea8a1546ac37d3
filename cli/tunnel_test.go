package cli

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/cli/internal/site"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
	"holdfast/test/servers/inprocess"
)

// tunnelledSite is south of an invitedFleet, with a stand-in for each member's sshd.
type tunnelledSite struct {
	*invitedFleet
	table string
}

// serveEcho sends a name, then what it gets, and "end" after that has ended. It returns its port.
func serveEcho(t *testing.T, host, name string) int {
	listener := sure(net.Listen("tcp", net.JoinHostPort(host, "0")))
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				_, _ = io.Copy(conn, io.MultiReader(strings.NewReader(name), conn, strings.NewReader("end"))) // the client checks it
			}()
		}
	}()
	return listener.Addr().(*net.TCPAddr).Port
}

// runTunnel returns the error output of the command, behind its exit code.
func runTunnel(arguments string, in io.Reader, out io.Writer) string {
	var errors strings.Builder
	root := newRoot("test")
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(&errors)
	code := execute(root, strings.Fields("tunnel "+arguments))
	return fmt.Sprint(code, " ", errors.String())
}

func (s *tunnelledSite) through(target, text string) func() string {
	return sendThrough("--via "+s.hub.dir+" "+target, text)
}

// sendThrough returns a function that sends a text through a new tunnel, and returns the output or the failure.
func sendThrough(arguments, text string) func() string {
	return func() string {
		var out bytes.Buffer
		result := runTunnel(arguments, strings.NewReader(text), &out)
		if !strings.HasPrefix(result, "0") {
			return result // a write may still run
		}
		return out.String()
	}
}

// openTunnel is a command whose tunnel stays open.
type openTunnel struct {
	in     io.WriteCloser
	out    io.Reader
	result chan string
}

func (s *tunnelledSite) open(t *testing.T, member string) *openTunnel {
	stdin, in := io.Pipe()
	out, stdout := io.Pipe()
	t.Cleanup(func() { in.Close(); out.Close() })
	o := &openTunnel{in, out, make(chan string, 1)}
	go func() {
		result := runTunnel("--via "+s.hub.dir+" south "+member, stdin, stdout)
		stdout.CloseWithError(fmt.Errorf("the command has ended: %s", result))
		o.result <- result
	}()
	o.read(t, member)
	return o
}

func (o *openTunnel) read(t *testing.T, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(o.out, got); err != nil || string(got) != want {
		t.Fatalf("read %q, want %q: %v", got, want, err)
	}
}

func (o *openTunnel) echo(t *testing.T, text string) {
	t.Helper()
	sure(io.WriteString(o.in, text))
	o.read(t, text)
}

func (o *openTunnel) awaitFailure(t *testing.T, want string) {
	t.Helper()
	select {
	case result := <-o.result:
		if !strings.HasPrefix(result, "1 ") || !strings.Contains(result, want) || strings.Count(result, "\n") != 1 {
			t.Errorf("the command has ended with %q, want one line with %q", result, want)
		}
	case <-time.After(generous):
		t.Fatal("the command has not ended")
	}
}

func (s *tunnelledSite) log() (text string) {
	for _, log := range s.south.logs {
		text += log.String()
	}
	return text
}

func (f *invitedFleet) testTunnel(t *testing.T) {
	s := &tunnelledSite{invitedFleet: f}
	var ports []any
	for _, m := range sure(config.PeekMembers(f.south.shared())).Cluster.Members {
		host, _, _ := net.SplitHostPort(m.Mesh)
		ports = append(ports, serveEcho(t, host, m.Name))
	}
	s.table = fmt.Sprintf("\n[tunnel]\nssh_port = %d\nssh_ports = { n2 = %d, n3 = %d }\n", ports...)
	t.Run("it is off until the site turns it on", s.testTurningOn)
	t.Run("it reaches each member", s.testReaching)
	t.Run("the hub's other users neither open nor see it", s.testHubUsers)
	t.Run("the site's own clients cannot open it", s.testSiteClients)
	t.Run("no stream stores it", s.testStreams)
	t.Run("only a reload that turns it off ends it", s.testReloads)
	t.Run("it ends with the member that carries it", s.testCarrier)
}

func (s *tunnelledSite) testTurningOn(t *testing.T) {
	awaitText(t, s.through("south n1", ""), "1 ", "the tunnel is off", "[tunnel]")
	awaitText(t, s.through("east n1", ""), "1 ", "site east", "is offline")
	awaitText(t, s.log, "refused a tunnel", "!opening a tunnel")
	s.south.append(s.south.shared(), s.table)
	s.south.reload()
	awaitText(t, s.through("south n9", ""), "1 ", `no member "n9"`, "n1, n2, n3")
}

func (s *tunnelledSite) testReaching(t *testing.T) {
	for _, member := range []string{"n1", "n2", "n3"} {
		equal(t, "the output", s.through("south "+member, " hello ")(), member+" hello end")
	}
	bulk := make([]byte, 3<<20)
	rand.Read(bulk)
	if got := s.through("south n2", string(bulk))(); got != "n2"+string(bulk)+"end" {
		t.Errorf("got %d bytes: %.200q", len(got), got)
	}
	awaitText(t, s.log, "claimed_user="+operatorName(), "member=n2 bytes_in=3145728 bytes_out=3145733 took=", "both ends have closed it")
}

// forge publishes all that a client of the hub needs for a tunnel to south.
func forge(t *testing.T, c client, user string) {
	subjects := sitelink.TunnelOf("south")
	for _, carrier := range []string{"n1", "n2", "n3"} {
		if err := c.Publish(subjects.ToSite(carrier, "forged"), sure(json.Marshal(map[string]string{"member": "n1", "user": user}))); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.FlushTimeout(generous); err != nil {
		t.Fatal(err)
	}
}

// awaitOnlyOwnTunnel opens a tunnel as a marker, and checks that the site has opened no other.
func (s *tunnelledSite) awaitOnlyOwnTunnel(t *testing.T) {
	equal(t, "the output", s.through("south n1", " secret ")(), "n1 secret end")
	if strings.Contains(s.log(), "tunnel=forged") {
		t.Errorf("the site has opened a forged tunnel:\n%s", s.log())
	}
}

func (s *tunnelledSite) testHubUsers(t *testing.T) {
	s.hub.addUser("manager --publish $JS.south.API.> --subscribe $JS.south.>")
	s.hub.reload()
	for user, subject := range map[string]string{"app": ">", "manager": "$JS.south.>"} {
		c := s.hub.connect(user)
		heard := listen(c, subject, sitelink.AllTunnels)
		forge(t, c, user)
		s.awaitOnlyOwnTunnel(t)
		if text := heard(); strings.Contains(text, "TUNNEL") {
			t.Errorf("%s has heard:\n%s", user, text)
		}
		login := strings.Replace(s.hub.clientURLs()[0], "//", "//"+c.Opts.User+":"+c.Opts.Password+"@", 1)
		result := runTunnel("south n1 --server "+login+" --tlsca "+filepath.Join(s.hub.dir, site.AuthorityFile), strings.NewReader(""), io.Discard)
		awaitText(t, func() string { return result }, "1 ", "only an administrator")
	}
}

func (s *tunnelledSite) testSiteClients(t *testing.T) {
	heard := listen(s.south.connect("app"), ">", sitelink.AllTunnels)
	for _, url := range s.south.clientURLs() {
		forge(t, s.south.connectAt(url, "admin"), "south")
	}
	s.awaitOnlyOwnTunnel(t)
	if text := heard(); strings.Contains(text, "secret") {
		t.Errorf("the site's application has heard:\n%s", text)
	}
	// The same messages from the hub's administrator do open one, and its name stays one line.
	heard = listen(s.office, sitelink.TunnelOf("south").ToHub("forged"))
	forge(t, s.office, "x\nlevel=ERROR \x1b[2J")
	awaitText(t, s.log, "tunnel=forged", "x�level=ERROR �[2J")
	heard()
	awaitText(t, s.log, "the client has left the hub")
}

func (s *tunnelledSite) testStreams(t *testing.T) {
	for _, c := range []client{s.office, s.south.connect("admin")} {
		sure(c.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "TAP", Subjects: []string{sitelink.AllTunnels, "tap"}, NoAck: true}))
		mark := func(text string) func() string {
			return func() string {
				s.must(t, c.PublishMsg(&nats.Msg{Subject: "tap", Data: []byte(text)}))
				return messagesOf(t, c.js, "TAP")()
			}
		}
		awaitText(t, mark("before"), "tap=before")
		equal(t, "the output", s.through("south n1", " secret ")(), "n1 secret end")
		awaitText(t, mark("after"), "tap=after")
		if stored := messagesOf(t, c.js, "TAP")(); strings.Contains(stored, "TUNNEL") {
			t.Errorf("the stream has stored %q", stored)
		}
		s.must(t, c.js.DeleteStream(t.Context(), "TAP"))
	}
}

func (s *tunnelledSite) testReloads(t *testing.T) {
	o := s.open(t, "n3")
	s.south.addUser("another --publish readings.south.x") // it reloads the NATS server too
	s.south.reload()
	o.echo(t, "still here")
	s.south.replace(s.south.shared(), s.table, "\n")
	s.south.reload()
	o.awaitFailure(t, "turned the tunnel off")
	s.south.append(s.south.shared(), s.table)
	s.south.reload()
}

// openAtCarrier also returns the member that carries the tunnel.
func (s *tunnelledSite) openAtCarrier(t *testing.T) (*openTunnel, *inprocess.Node) {
	const opening = "opening a tunnel"
	before := map[*inprocess.Node]int{}
	for _, n := range s.south.nodes {
		before[n] = n.Log.Count(opening)
	}
	o := s.open(t, "n1")
	return o, s.south.nodes[slices.IndexFunc(s.south.nodes, func(n *inprocess.Node) bool { return n.Log.Count(opening) > before[n] })]
}

func (s *tunnelledSite) testCarrier(t *testing.T) {
	o, carrier := s.openAtCarrier(t)
	carrier.Shutdown()
	o.awaitFailure(t, "is stopping; connect again")
	o, carrier = s.openAtCarrier(t)
	carrier.Kill()
	o.awaitFailure(t, "has closed; connect again")
	o, carrier = s.openAtCarrier(t)
	o.echo(t, "without a majority")
	carrier.Kill()
	awaitText(t, s.through("south n1", ""), "is offline")
}

func TestOnlyTheSitesOwnFileTurnsTheTunnelOn(t *testing.T) {
	t.Parallel()
	hub := newHub(t, 1)
	expect(t, "init --secure --tunnel --dir "+t.TempDir()+" n1=10.1.0.1", exitUsage, "--hub")
	off, on := newSecureSite(t, 1, "--hub", hub.invitation("north")), newSecureSite(t, 1, "--tunnel --hub", hub.invitation("north"))
	equal(t, "the default", sure(config.Load(off.config(1), config.Overrides{})).Tunnel, nil)
	equal(t, "the port", sure(config.Load(on.config(1), config.Overrides{})).Tunnel.SSHPort, 22)
	for bad, want := range map[string]string{
		"ssh_port = 65536": "from 1 to 65535", "ssh_ports = { n1 = 65536 }": "from 1 to 65535", "ssh_ports = { n7 = 22 }": `"n7", which is not in cluster.member`,
	} {
		on.replace(on.shared(), "ssh_port = 22", bad)
		expect(t, "check -c "+on.config(1), exitFailed, want)
		on.replace(on.shared(), bad, "ssh_port = 22")
	}
	hub.append(hub.shared(), "\n[tunnel]\n")
	expect(t, "check -c "+hub.config(1), exitFailed, "needs the [hub] table")

	invitation := contentOf(hub.invitation("north"))
	for _, text := range []string{invitation + "\n[tunnel]\n", "Tunnel = {}\n" + invitation, "\"tunnel\".ssh_port = 22\n" + invitation} {
		file := writeFile(t, filepath.Join(off.dir, site.HubFile), text)
		expect(t, "check -c "+off.config(1), exitFailed, "must not be in an invitation")
		expect(t, "init --secure --hub "+file+" --dir "+t.TempDir()+" n1=10.1.0.1", exitFailed, "must not be in an invitation")
	}
}

func TestTunnelRefusesBadArguments(t *testing.T) {
	expect(t, "tunnel --via . north", exitUsage, "2 arg")
	expect(t, "tunnel --via . north.> n1", exitUsage, "is not the name")
	expect(t, "tunnel --via . north 10.0.0.1:22", exitUsage, "is not the name")
	expect(t, "tunnel --via "+t.TempDir()+" north n1", exitFailed, "--via")
}
