package integration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers/natsserver"
	"holdfast/test/tier"
)

// guide is docs/operate/moving.md, and the corner cases that it links to, with this test's addresses and directories.
type guide struct {
	t         *testing.T
	text      string
	directory string
}

func (g guide) path(name string) string { return filepath.Join(g.directory, name) }

// block returns the code block that has the text.
func (g guide) block(text string) string {
	g.t.Helper()
	for _, match := range regexp.MustCompile("(?s)```[a-z]+\n(.*?)```").FindAllStringSubmatch(g.text, -1) {
		if strings.Contains(match[1], text) {
			return match[1]
		}
	}
	g.t.Fatalf("the page has no code block with %q", text)
	return ""
}

// commands returns the words of each command in the block that has the text.
func (g guide) commands(text string) (commands [][]string) {
	for line := range strings.Lines(g.block(text)) {
		if !strings.HasPrefix(line, "#") {
			commands = append(commands, strings.Fields(line))
		}
	}
	return commands
}

func (g guide) holdfast(words []string, wantCode int) string {
	g.t.Helper()
	command := exec.Command(program, words[1:]...)
	command.Dir = g.directory
	out, _ := command.CombinedOutput()
	if words[0] != "holdfast" || command.ProcessState.ExitCode() != wantCode {
		g.t.Fatalf("%q: %v, want exit code %d\n%s", words, command.ProcessState, wantCode, out)
	}
	return string(out)
}

// shell runs commands that may use the nats command, in the guide's directory.
func (g guide) shell(script string) {
	g.t.Helper()
	command := exec.Command("sh", "-ec", script)
	command.Dir, command.Env = g.directory, tier.NATS(g.t)
	out, err := command.CombinedOutput()
	if err != nil {
		g.t.Fatalf("%s\n%v: %s", script, err, out)
	}
}

// newGuide writes the page's site, with the node as its only member, and the files of the old server.
func newGuide(t *testing.T, n, old *node) guide {
	page, err := os.ReadFile("../../docs/operate/moving.md")
	check(t, "the page", err, nil)
	cornerCases, err := os.ReadFile("../../docs/reference/corner-cases.md")
	check(t, "the corner cases", err, nil)
	g := guide{t: t, directory: t.TempDir(), text: strings.NewReplacer(
		"10.0.0.1:4222", old.clientAddress(), "10.0.0.1:8222", old.monitorAddress(), "/var/lib/nats", n.path("old"),
		"10.0.0.2:4222", old.clientAddress(), "10.0.0.2:8222", old.monitorAddress(),
		"10.0.1.1:4222", n.clientAddress(), "n1=10.0.1.1 n2=10.0.1.2 n3=10.0.1.3", "--secure n1="+n.meshAddress(),
	).Replace(string(page) + string(cornerCases))}
	g.holdfast(g.commands("holdfast init")[0], 0)
	for _, name := range []string{"old.conf", "nats.conf", "stan.conf"} {
		check(t, name, os.WriteFile(g.path(name), []byte(g.block("# "+name)), 0o600), nil)
	}
	return g
}

// start checks the site, and runs the node at the addresses that the test has drawn.
func (g guide) start(n *node) {
	g.holdfast(strings.Fields("holdfast check"), 0)
	n.args = []string{"run", "--config", g.path("n1/holdfast.toml"), "--listen", n.clientAddress(), "--monitor", n.monitorAddress()}
	n.start(g.t)
	eventually(g.t, readyLimit, "the node does not serve", n.serves)
}

// startOld runs the nats-server of the page.
func (g guide) startOld() *server.Server {
	return natsserver.StartFile(g.t, filepath.Join(g.directory, "old.conf"))
}

func TestTheGuideToMovingWorks(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	n, old := newCluster(t, 1).nodes[0], &node{at: freeAddress(t)}
	g := newGuide(t, n, old)
	source := g.startOld()
	g.start(n)

	// application connects as the old configuration requires.
	application := func(at *node) *client {
		c := withConnection(t, at.connect(t, nats.UserInfo("shop", "secret")))
		c.stream, c.root = "ORDERS", "orders"
		return c
	}
	worker := func(c *client) jetstream.Consumer {
		stream, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
		check(t, "stream", err, nil)
		return c.consumer(stream, jetstream.ConsumerConfig{Durable: "worker"})
	}
	app := application(old)
	consumer := worker(app)
	bucket, err := app.js.CreateKeyValue(app.ctx, jetstream.KeyValueConfig{Bucket: "settings"})
	check(t, "bucket", err, nil)
	_, err = bucket.PutString(app.ctx, "key", "first")
	check(t, "put", err, nil)
	app.publish("new", append(numbered("old", 999), strings.Repeat("large", 300_000))...)

	steps := g.commands("--dry-run")
	g.holdfast(steps[0], 0)
	g.holdfast(steps[1], 0) // this application happens to be idle
	app.publish("new", numbered("late", 10)...)
	app.acknowledge(app.fetch(consumer, 3)...)
	_, err = bucket.PutString(app.ctx, "key", "second")
	check(t, "put", err, nil)
	if out, want := g.holdfast(steps[2], 0), g.block("RESULT"); !strings.HasPrefix(out, want) {
		t.Errorf("the last run prints\n%s\nand the page shows\n%s", out, want)
	}

	app = application(n)
	next := app.fetch(worker(app), 1)
	check(t, "the worker goes on", app.metadata(next[0]).Sequence.Stream, 4)
	app.acknowledge(next...)
	check(t, "the publisher goes on", app.publish("new", "at Holdfast").Sequence, 1011)
	if out := g.holdfast(steps[2], 1); !strings.Contains(out, "ORDERS: the target has other messages") {
		t.Errorf("a run after the switch prints\n%s", out)
	}

	g.shell(g.block("orders-backup"))
	app = application(old)
	check(t, "the worker goes on after the way back", app.metadata(app.fetch(worker(app), 1)[0]).Sequence.Stream, 5)
	check(t, "the publisher goes on after the way back", app.publish("new", "back").Sequence, 1012)

	source.Shutdown()
	source.WaitForShutdown()
	app = application(n)
	check(t, "removal", app.js.DeleteStream(app.ctx, "ORDERS"), nil)
	g.holdfast(g.commands("--from-store")[0], 0)
	check(t, "the publisher goes on after the store was read", app.publish("new", "again").Sequence, 1013)
}

// nats-server takes a restored origin for a new stream. The stream PLAIN goes back without the page's
// extra step, and shows that the step is still needed.
func TestTheWayBackKeepsThePositionOfSources(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	tier.Program(t, "jq")
	t.Parallel()
	n, old := newCluster(t, 1).nodes[0], &node{at: freeAddress(t)}
	g := newGuide(t, n, old)
	g.startOld()
	g.start(n)
	var app *client
	moveTo := func(at *node) {
		app = withConnection(t, at.connect(t, nats.UserInfo("shop", "secret")))
		app.stream, app.root = "ORDERS", "orders"
	}
	// expect publishes one order of each kind, and waits until the streams have copied both.
	expect := func(messages map[string]uint64) {
		t.Helper()
		app.publish("new", "order")
		last := fmt.Sprint("after ", app.publish("paid", "order").Sequence)
		app.publish("new", last)
		app.publish("paid", last)
		for name, want := range messages {
			stream, err := app.js.Stream(app.ctx, name)
			check(t, name, err, nil)
			eventually(t, readyLimit, name+" does not catch up", func() error {
				for _, subject := range []string{"orders.new", "orders.paid"} {
					if m, err := stream.GetLastMsgForSubject(app.ctx, subject); err != nil || string(m.Data) != last {
						return fmt.Errorf("the last message of %s is missing (%v)", subject, err)
					}
				}
				return nil
			})
			info, err := stream.Info(app.ctx)
			check(t, name, err, nil)
			check(t, "messages of "+name, info.State.Msgs, want)
		}
	}
	moveTo(old)
	for _, config := range []jetstream.StreamConfig{
		{Name: "ORDERS", Subjects: []string{"orders.>"}},
		{Name: "ALL", Sources: []*jetstream.StreamSource{{Name: "ORDERS", FilterSubject: "orders.paid"}, {Name: "ORDERS", FilterSubject: "orders.new"}}},
		{Name: "PLAIN", Sources: []*jetstream.StreamSource{{Name: "ORDERS"}}},
	} {
		_, err := app.js.CreateStream(app.ctx, config)
		check(t, config.Name, err, nil)
	}
	expect(map[string]uint64{"ALL": 4, "PLAIN": 4})
	g.holdfast(g.commands("--dry-run")[2], 0)
	moveTo(n)
	expect(map[string]uint64{"ALL": 8, "PLAIN": 8})

	moveBack := g.block("orders-backup")
	g.shell(regexp.MustCompile(`(?m)^# Move the origins.*\n`).ReplaceAllLiteralString(g.block("all-backup"), moveBack))
	g.shell(strings.NewReplacer("ORDERS", "PLAIN", "orders-backup", "plain-backup").Replace(moveBack))
	moveTo(old)
	expect(map[string]uint64{"ALL": 12, "PLAIN": 20})
}
