package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// laptop is a directory and a network of its own, where the manual's commands run with their default ports.
type laptop struct {
	*site
	t         *testing.T
	place     *servers.Place
	variables []string
}

func newLaptop(t *testing.T) *laptop {
	l := &laptop{site: newSite(t), t: t, variables: tier.NATS(t)}
	l.place, _ = newNamespace(t)
	ip(t, l.place, "link set lo up")
	return l
}

// serve starts a node, and waits until it serves.
func (l *laptop) serve(command string) *servers.Process {
	node := l.startAt(l.t, l.place, "node.log", l.shell("exec "+command)...)
	l.enter("holdfast health --wait 1m")
	return node
}

// enter runs commands, which must succeed. Their output must have the texts in this order.
func (l *laptop) enter(script string, texts ...string) string {
	l.t.Helper()
	words, log := l.shell(script), filepath.Join(l.t.TempDir(), "log")
	command := exec.Command(words[0], words[1:]...)
	command.Env = l.variables
	process, err := l.place.StartCommand(command, log, nil)
	must(l.t, err)
	ended := process.Wait(2 * servers.Timeout)
	process.Kill()
	_, out, _ := strings.Cut(read(l.t, log), "\n") // the first line is the harness's
	if !ended || !process.State().Success() {
		l.t.Fatalf("%s\nends with %v, and prints\n%s", script, process.State(), out)
	}
	rest := out
	for _, text := range texts {
		var found bool
		_, rest, found = strings.Cut(rest, text)
		if !found {
			l.t.Fatalf("%s\ndoes not print %q, but\n%s", script, texts, out)
		}
	}
	return out
}

// await repeats a command until it prints a text.
func (l *laptop) await(command, text string) {
	l.t.Helper()
	l.enter("until " + command + " 2>&1 | grep -F '" + text + "'; do sleep 0.1; done")
}

var (
	promisedText = regexp.MustCompile(`# prints "(.*?)"`)
	promisedAck  = regexp.MustCompile(`# prints the acknowledgement: stream (\w+), sequence (\d+)`)
)

// enterEach runs the lines of a block, and checks what their comments say that they print.
func (l *laptop) enterEach(block string) {
	l.t.Helper()
	for line := range strings.Lines(block) {
		var texts []string
		if match := promisedText.FindStringSubmatch(line); match != nil {
			texts = append(texts, match[1]+"\n")
		} else if match := promisedAck.FindStringSubmatch(line); match != nil {
			texts = append(texts, `"stream":"`+match[1]+`"`, `"seq":`+match[2]+"}")
		} else if strings.Contains(line, "# prints") {
			l.t.Fatalf("the test does not understand the comment of %s", line)
		}
		l.enter(line, texts...)
	}
}

func TestTheREADMEWorks(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_pub")
	tier.Program(t, "curl")
	t.Parallel()
	const page = "../../README.md"
	l := newLaptop(t)
	run := regexp.MustCompile(`holdfast run[^#\n]*`).FindString(recipe(t, page, "make build"))
	node := l.serve(run)
	l.enter("curl -sf http://127.0.0.1:8080/v1/overview", `"state":"healthy"`)
	l.enterEach(recipe(t, page, "nats stream add"))
	devices := recipe(t, page, "mosquitto_pub")
	l.enterEach(devices)

	node.Kill()
	l.serve(run)
	l.enterEach(regexp.MustCompile(`mosquitto_sub .*`).FindString(devices))
	l.enter("test -d holdfast-data && nats stream get ORDERS 1", "hello")
}

func TestTheExtensionsWorkAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "jq")
	t.Parallel()
	const page = "../develop/extensions.md"
	l := newLaptop(t)
	l.serve("holdfast run")

	l.enter(recipe(t, page, "holdfast.ordered_by"), "events.17.created", "\na\n", "events.18.created", "\nc\n")
	l.await("holdfast status", "blocked keys: 1")

	giveUp, sendBack, _ := strings.Cut(recipe(t, page, "holdfast.dead_letter"), "\n\n")
	l.enter(giveUp)
	l.await("nats stream get DEAD 1", "hello")
	l.enter(sendBack)
	l.enter("nats consumer next ORDERS worker", "str seq: 2", "\nhello\n")
	l.enter("nats stream info DEAD --json | jq -c '.state | [.messages, .last_seq]'", "[0,1]")

	// The edit of a bucket asks a question, so the page has other commands for scripts.
	setUp, batch, _ := strings.Cut(recipe(t, page, "Nats-Batch-Commit"), "\n\n")
	l.enter(regexp.MustCompile(`nats stream edit .*`).ReplaceAllLiteralString(setUp, recipe(t, page, "STREAM.UPDATE")))
	l.enter(batch, `"stream":"DEPOSITS"`, `"count":2`)
	l.enter(strings.ReplaceAll(batch, ":first", ":second"), "wrong last sequence")
	l.enter("nats kv get balances alice --raw", "10")
	l.enter("nats stream info DEPOSITS --json | jq -c '[.state.messages]'", "[1]")
}

func TestAStreamRecordsItsSendersAsTheManualSays(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	l := newLaptop(t)
	l.enter(`echo 'authorization { user: anna, password: pw }' >nats.conf; echo 'nats.include = "nats.conf"' >holdfast.toml`)
	l.serve("holdfast run -c holdfast.toml --store data")
	out := l.enter("export NATS_USER=anna NATS_PASSWORD=pw\n"+recipe(t, "../develop/extensions.md", "holdfast.record_sender"), "Holdfast-Sender: anna")
	if strings.Contains(out, "boss") {
		t.Errorf("the stream has kept the publisher's claim:\n%s", out)
	}
}

// startPhoneScript runs the manual's script, whose messages go into the file phone.
func (l *laptop) startPhoneScript() (stop func()) {
	const phone = `curl() { printf '%s\n' "$3" >>phone; }; `
	l.startAt(l.t, l.place, "script.log", l.shell("echo $$ >group; "+phone+recipe(l.t, "operations.md", "--follow"))...)
	return func() { l.enter("kill -KILL -$(cat group)") } // the harness ends only the shell, and not its pipeline
}

func TestASilentSenderReachesThePhoneAsTheManualSays(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	l := newLaptop(t)
	stream := strings.Replace(recipe(t, "operations.md", "expect_every"), `"5m"`, `"1s"`, 1)
	must(t, os.WriteFile(l.path("holdfast.toml"), []byte(stream), 0o600))
	l.serve("holdfast run -c holdfast.toml --store data")
	l.enter("touch phone")
	defer l.startPhoneScript()()
	l.enter("for subject in freezer7.alarm freezer9.air freezer7.air; do nats pub -J readings.$subject 4; done")
	const subject = `subject "readings.freezer7.air" of stream "READINGS" of account $G `
	l.await("cat phone", subject+"has fallen silent")
	l.enter("holdfast status", `has 1 silent subject: "readings.freezer7.air"`)
	l.enter("until grep 'has returned' phone; do nats pub -J readings.freezer7.air 4; done", subject)
}

func TestAnAlarmRunsACommandAsTheManualSays(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	l := newLaptop(t)
	l.enter("echo 'store_limit_mb = 32' >holdfast.toml")
	const run = "holdfast run -c holdfast.toml --store data"
	node := l.serve(run)
	defer l.startPhoneScript()()
	node.Kill()
	l.serve(run)
	l.enter("nats stream add ORDERS --subjects 'orders.>' --defaults")
	l.enter("until holdfast status | grep -q '^NO FREE SPACE'; do nats pub -q -J orders.new '{{ Random 500000 500000 }}' --count 4 || :; done >/dev/null 2>&1")
	l.await("holdfast events", "ALARM: ")
	l.enter(`alarm=$(holdfast events | sed -n 's/.*ALARM: //p' | tail -1 | cut -c 1-20); until grep -F "$alarm" phone; do sleep 0.1; done`, " n1: ")
	if sent := l.enter("cat phone"); strings.Contains(sent, "started") {
		t.Errorf("the phone has got more than the problems:\n%s", sent)
	}
}

// The machines of n1 and n3 are dead, and that of n4 has release 1.0. That of n2 has a holdfast that shows how it was called.
// The laptop runs a node of another cluster.
func TestCommandsInASitesDirectoryRunOnceAtAMemberThatResponds(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	l := newLaptop(t)
	l.serve("holdfast run")
	l.enter("holdfast init --secure --dir site n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 n4=10.0.0.4 && mkdir laptop machine")
	for name, script := range map[string]string{
		"laptop/ssh": `for last; do :; done
case "$*" in
*10.0.0.1*) exec sleep 1000 ;;
*10.0.0.3*) echo 'No route to host' >&2; exit 255 ;;
*10.0.0.4*--json=true*) echo holdfast-deploy; echo '{"version": "v1.0.0", "max_level": 10}'; exit ;;
*10.0.0.4*) echo holdfast-deploy; echo 'the status of n4'; exit ;;
*--follow*) echo holdfast-deploy; echo 'an event'; exit 255 ;;
*--clear*) echo cut >>cuts; exit 255 ;;
esac
TZ=UTC PATH=$PWD/../machine:$PATH exec sh -c "$last"`,
		"machine/sudo": `shift; exec "$@"`,
		"machine/holdfast": `case "$*" in status*--json=true) exec echo '{"max_level": 99, "members": [{"name": "n1", "connected": false}]}' ;;
status*) echo '  n1           gone       store unknown' ;; esac
printf '[%s]' "$@"; cat; echo " in $TZ"`,
	} {
		must(t, os.WriteFile(l.path(name), []byte("#!/bin/sh\n"+script+"\n"), 0o700))
	}
	const withSSH = "PATH=$PWD/laptop:$PATH; cd site; "
	l.enter(withSSH+"holdfast status", "[status][--monitor][127.0.0.1:8222]")
	for _, command := range []string{"upgrade", "losses", "sessions", "clients", "events"} {
		l.enter(withSSH+"holdfast "+command+" </dev/null", "["+command+"][--monitor=127.0.0.1:8222][--]")
	}
	l.enter(withSSH+"TZ=Asia/Tokyo holdfast events </dev/null", " in Asia/Tokyo")
	l.enter(withSSH+"holdfast events --follow || echo code $?", "an event", "n2 has gone away", "code 1")
	l.enter(withSSH+`echo yes | holdfast sessions delete -- "-a'; \$(b)"`, "[sessions][delete][--monitor=127.0.0.1:8222][--][-a'; $(b)]yes")
	l.enter(withSSH+"! holdfast losses --clear --yes && wc -l <cuts", "unknown whether the command has run", "1\n")
	l.enter(withSSH+`printf '%s = "10.0.0.4"\n' n1 n2 >ssh.toml; ! holdfast upgrade --finalize --yes`, "n4 (10.0.0.4): it still runs holdfast v1.0.0", "holdfast deploy")
}

// A machine that shuts down sends these signals. Through ssh, the exit code is all that tells them from Ctrl-C.
func TestOnlyCtrlCEndsFollowingWithSuccess(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	l := newLaptop(t)
	l.serve("holdfast run")
	for _, command := range []string{"events --follow", "clients --watch"} {
		for signal, code := range map[string]string{"INT": "0", "TERM": "143", "HUP": "129"} {
			l.enter(`rm -f out; (until [ -s out ]; do sleep 0.1; done; kill -`+signal+` $(cat pid)) &
sh -c 'echo $$ >pid; exec env --default-signal holdfast `+command+` >out' && echo code 0 || echo code $?`, "code "+code+"\n")
		}
	}
}

func TestASessionIsDeletedAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_sub")
	t.Parallel()
	l := newLaptop(t)
	l.serve("holdfast run --mqtt 127.0.0.1:1883")
	l.enter("mosquitto_sub -c -i laptop -q 1 -t 'sensors/#' -E && mosquitto_pub -q 1 -t sensors/boiler -m 60")
	commands := strings.ReplaceAll(recipe(t, "../concepts/status.md", "holdfast sessions"), "sudo ", "")
	l.enter("echo yes | (\n"+commands+")", "laptop", "subscriptions: 1", `Type "yes"`)
	if out := l.enter("holdfast sessions"); strings.Contains(out, "laptop") {
		t.Errorf("the sessions are\n%s", out)
	}
}

// The site gets its stream and its user before the node starts, which takes the place of `holdfast deploy`.
func TestTheContextsOfUsersWorkAsTheManualSays(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	l := newLaptop(t)
	l.enter("holdfast init --secure n1=127.0.0.1")
	l.enter(strings.Replace(recipe(t, "deploy.md", "[[stream]]"), "END\nholdfast deploy", "allow_msg_schedules = true\nEND", 1))
	addUser, shown, _ := strings.Cut(strings.TrimPrefix(recipe(t, "users.md", "$ holdfast user add"), "$ "), "\n")
	l.enter(addUser, regexp.MustCompile(`[A-Z0-9]{20,}`).Split(shown, -1)...) // all but the password
	l.serve("holdfast run -c n1/holdfast.toml --store n1/data")
	const admin = "nats --context clients/admin.json "
	l.await(admin+"stream ls --names", "ORDERS")

	l.enter(recipe(t, "deploy.md", "clients/app.json"), `"stream":"ORDERS"`, `"seq":1}`)
	l.enter(admin + "consumer add ORDERS worker --pull --defaults")
	l.enter(recipe(t, "users.md", "consumer info"), "ORDERS > worker", "Unprocessed Messages: 1")

	l.enter(admin + "pub -J orders.new other --count 15")
	l.enter(admin+"request orders.north.daily report -H 'Nats-Schedule:@every 24h' -H Nats-Schedule-Target:orders.new", `"seq":17}`)
	confirmed := strings.Replace(recipe(t, "users.md", "stream rmm"), "stream rmm", "stream rmm --force", 1)
	l.enter(confirmed, "17", "Nats-Schedule: @every 24h")
	l.enter(admin+"stream get ORDERS 17 || true", "no message found")
}
