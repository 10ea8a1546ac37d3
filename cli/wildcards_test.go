package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/test/servers"
)

func TestCheckNamesTheSpellingOfTheOtherProtocolsWildcard(t *testing.T) {
	acl := writeFile(t, "acl", "topic read acl.>\npattern deny %c/*\n")
	mosquitto := writeFile(t, "mosquitto.conf", "acl_file "+acl)
	nats := writeFile(t, "nats.conf", `authorization { users = [{user: a, password: b, permissions: {subscribe: {allow: ["allowed/# q"]}}}] }`)
	file := writeFile(t, "holdfast.toml", fmt.Sprintf(`store = %q
nats.include = %q
mqtt.include = %q
[[stream]]
name = "S"
subjects = ["sensors/#", "+/state"]
sources = [{ name = "O", filter_subject = "source/+" }]
republish = { src = "sensors/#", dest = "again" }
[[stream.consumer]]
name = "c"
filter_subject = "sensors/+/heat"
[[user]]
name = "pump"
password_hash = "$2a$04$%053d"
publish = ["pumps.#"]
`, t.TempDir(), nats, mosquitto, 0))
	expect(t, "check -c "+file, exitFailed, `stream "S": "sensors/#"`, "user pump", "the ACL of anonymous clients", "--allow-loss")
	t.Setenv(stagedVariable, "yes") // deploy compares the files by itself
	expect(t, "check -c "+file, 0, "is valid",
		"warning: "+file+`:6: stream "S": "sensors/#" is a NATS subject here, in which only * and > between dots are wildcards; `+
			`if you mean a wildcard, write "sensors.>"`,
		`write "FIRST_LEVEL.state"`, `:7: stream "S": "source/+"`, `:8: stream "S": "sensors/#"`, `:11: consumer "c"`, `write "sensors.*.heat"`,
		"warning: "+file+`:15: user pump: "pumps.#"`, `write "pumps.>", "pumps"`, `write "allowed.>", "allowed"`, `acl:1: "acl.>" is an MQTT filter`, `write "%c/+"`)
}

func TestAnEditCannotAddTheOtherProtocolsWildcard(t *testing.T) {
	t.Parallel()
	const (
		include = "mqtt.include = 'mosquitto.conf'\n"
		stream  = "[[stream]]\nname = 'OLD'\nsubjects = ['old/#']\n"
		acl     = "user a\ntopic read old.>\n"
		users   = `authorization { users = [{user: a, password: b}, {user: c, password: d, permissions: {publish: {allow: ["old/#"%s]}}}] }`
	)
	user := fmt.Sprintf("[[user]]\nname = 'pump'\npassword_hash = '$2a$04$%053d'\npublish = ['old/#']\n", 0)
	e := newEdited(t)
	_, port, _ := strings.Cut(servers.Address(t), ":")
	e.write("mosquitto.conf", "listener "+port+" 127.0.0.1\nallow_anonymous true\nacl_file acl\n")
	old := func() {
		e.configure(include + user + stream)
		e.write("acl", acl)
		e.write("nats.conf", fmt.Sprintf(users, ""))
	}
	old()
	e.start() // an empty store gets the stream
	nc := sure(nats.Connect(e.clients, nats.UserInfo("a", "b")))
	defer nc.Close()
	js := sure(nc.JetStream(nats.MaxWait(generous)))
	sure(js.StreamInfo("OLD"))

	for spelling, edit := range map[string]func(){
		`write "new.>"`: func() { e.configure(include + user + stream + "[[stream]]\nname = 'NEW'\nsubjects = ['new/#']\n") },
		`write "old.*"`: func() {
			e.configure(include + user + stream + "[[stream.consumer]]\nname = 'c'\nfilter_subject = 'old/+'\n")
		},
		`user pump: "new/#"`:   func() { e.configure(include + user + "subscribe = ['new/#']\n" + stream) },
		`write "new.>", "new"`: func() { e.write("nats.conf", fmt.Sprintf(users, `, "new/#"`)) },
		`write "new/#"`:        func() { e.write("acl", "topic deny new.>\n"+acl) },
	} {
		edit()
		expect(t, "check -c "+e.file, exitFailed, spelling, "--allow-loss")
		expect(t, "reload -c "+e.file, exitFailed, spelling, "--allow-loss")
		old()
	}
	e.write("acl", "# the lines move\n"+acl)
	e.configure(include + user + stream + "max_msgs = 5\n")
	expect(t, "reload -c "+e.file, 0)

	e.configure(include + user) // the stream stays, so its subject is not new when its definition returns
	expect(t, "reload -c "+e.file, 0)
	old()
	expect(t, "reload -c "+e.file, 0)

	literal := include + user + stream + "[[stream]]\nname = 'SUMS'\nsubjects = ['calculator.+']\n"
	e.configure(literal)
	expect(t, "reload --allow-loss -c "+e.file, 0)
	awaitText(t, outputOf("definitions -c "+e.file), "calculator.+")

	e.node.Kill()
	expect(t, "check -c "+e.file, 0, "is valid")
	e.configure(literal + "[[stream]]\nname = 'NEW'\nsubjects = ['new/#']\n")
	expect(t, "check -c "+e.file, exitFailed, `write "new.>"`)
}

func TestAnEditCannotAddAWildcardOfNATSToABridge(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	_, port, _ := strings.Cut(servers.Address(t), ":")
	far := servers.Address(t)
	configure := func(keys, lines string) {
		e.configure(fmt.Sprintf("mqtt.include = 'mosquitto.conf'\n[[mqtt.bridge]]\nname = 'table'\naddresses = [%q]\nno_tls = true\n%s\n", far, keys))
		e.write("mosquitto.conf", fmt.Sprintf("listener %s 127.0.0.1\nallow_anonymous true\nconnection block\naddress %s\ntopic kept.> out 1\n%s\n", port, far, lines))
	}
	const old = "out = ['old.>']\n"
	configure(old, "")
	e.start()
	for _, edit := range []struct{ keys, lines, bridge string }{
		{"out = ['old.>', 'new.>']", "", "table"},
		{old + "in = ['new.>']", "", "table"},
		{old + "topics = ['new.> out 1']", "", "table"},
		{old, "topic new.> in 1", "block"},
	} {
		configure(edit.keys, edit.lines)
		for _, command := range []string{"check", "reload"} {
			expect(t, command+" -c "+e.file, exitFailed, fmt.Sprintf(`bridge %q: "new.>"`, edit.bridge), `write "new/#"`, "--allow-loss")
		}
	}
	configure(old+"in = ['new/#']", "topic other/# out 1")
	e.accepts()
	e.node.Kill()
	expect(t, "check -c "+e.file, 0, "is valid")
}

func TestWithoutANodeCheckNamesARemedyThatNeedsNone(t *testing.T) {
	t.Parallel()
	e := newEdited(t)
	e.configure("[[stream]]\nname = 'OLD'\nsubjects = ['plant/#']\n")
	code, output := holdfast("check", "-c", e.file)
	if code != exitFailed || !strings.Contains(output, "repeat this check with --allow-loss") || strings.Contains(output, "holdfast reload") {
		t.Errorf("the check exits with %d:\n%s", code, output)
	}
	expect(t, "check -c "+e.file+" --allow-loss", 0, "plant/#", "is valid")
}
