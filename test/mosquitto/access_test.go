package mosquitto

import (
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
)

var (
	drawnUsers = []string{"", "", "ann", "ann", "b.ob", "b.ob", "a/x", "+", "stranger"}
	drawnIDs   = []string{"a", "x", "ann", "*", "#", "a/x", "x y", "b.ob"}
	// No two of a family overlap.
	drawnFilters = [][]string{{"#", "$app/#"}, {"a/#", "x/+", "$app/+"}, {"+/x", "+", "+/+/+"}}
)

// accessScript draws the files and the clients for one seed. Each broker has two listeners.
type accessScript struct {
	*script
	addresses [2][2]string // by broker and listener
	// deniesByName says that a pattern denies topics with a name. Only Holdfast applies that to the prefixes of a name too.
	deniesByName bool
}

func TestTheSameFilesGiveTheSameAccessAsInMosquitto(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto", tools+"usr/sbin/mosquitto")
	messages := 0
	for seed := range *seeds / 2 { // each starts both brokers
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := accessScript{script: &script{t: t, random: rand.New(rand.NewPCG(uint64(seed), 1))}}
			s.start()
			s.run()
			messages += s.messages
		})
	}
	t.Logf("%d messages were compared", messages)
	if messages == 0 {
		t.Error("no client has received a message")
	}
}

func (s *accessScript) drawLevels(choices ...string) string {
	var levels []string
	if s.oneIn(8) {
		levels = append(levels, "$app")
	}
	for range 1 + s.random.IntN(2) {
		levels = append(levels, pick(s.script, choices...))
	}
	return strings.Join(levels, "/")
}

func (s *accessScript) drawACL() (text string) {
	rule := func(key string, names ...string) {
		filter := s.drawLevels(append(names, "a", "x", "+", "+", "b.ob", "*")...) + pick(s.script, "", "/#")
		access := pick(s.script, "", "read ", "write ", "readwrite ", "deny ")
		filter = pick(s.script, filter, filter, filter, "#")
		s.deniesByName = s.deniesByName || (access == "deny " && strings.Contains(filter, "%"))
		text += key + " " + access + filter + pick(s.script, "\n", " \n", "\r\n")
	}
	for _, heading := range []string{"", "user ann\n", "user b.ob\n", "user +\n", "user ann\n"} {
		text += heading
		for range s.random.IntN(4) {
			rule("topic")
		}
		if s.oneIn(2) {
			rule("pattern", "%u", "%u", "%c", "%c")
		}
	}
	return text
}

func (s *accessScript) start() {
	n := inprocess.New(s.t, servers.Cluster{Tables: includeTable})
	file := func(key, text string) string {
		name := fmt.Sprint(key, len(s.history))
		n.Write(name, text)
		s.history = append(s.history, name+":\n"+text)
		return key + " " + n.Member.Path(name) + "\n"
	}
	security := func() string {
		const salt = "twelve bytes"
		sum, encode := sha512.Sum512([]byte("b.ob"+salt)), base64.StdEncoding.EncodeToString
		users := passwordLines("", "ann", pick(s.script, "a/x", "+")) + fmt.Sprintf("b.ob:$6$%s$%s\n", encode([]byte(salt)), encode(sum[:]))
		logins, acl := file("password_file", users), file("acl_file", s.drawACL())
		anonymous := pick(s.script, "", "allow_anonymous false\n", "allow_anonymous true\n", "allow_anonymous true\n")
		return anonymous + pick(s.script, logins, logins, "") + pick(s.script, acl, acl, acl, "")
	}
	settings := "FIRST" + security() + "SECOND"
	if s.oneIn(2) {
		settings = "per_listener_settings true\n" + settings + security()
	}
	s.history = append(s.history, settings)
	settingsOf := func(broker int) string {
		s.addresses[broker] = [2]string{servers.Address(s.t), servers.Address(s.t)}
		return strings.NewReplacer("FIRST", listenerAt(s.addresses[broker][0]), "SECOND", listenerAt(s.addresses[broker][1])).Replace(settings)
	}
	theirs := settingsOf(0)
	runMosquitto(s.t, theirs, s.addresses[0][1])
	n.Write("mosquitto.conf", settingsOf(1))
	n.Start()
	n.AwaitServing()
}

func (s *accessScript) logIn(listener int, login *packet.Login) (both twins, isAdmitted bool) {
	var reasons [2]packet.Reason
	for broker := range both {
		both[broker], reasons[broker] = tryLogin(s.t, s.addresses[broker][listener], login)
	}
	s.history = append(s.history, fmt.Sprintf("listener %d: %+v", listener, *login))
	if reasons[0] != reasons[1] {
		s.t.Fatalf("%s\nMosquitto and Holdfast respond with %v", strings.Join(s.history, "\n"), reasons)
	}
	return both, reasons[0] == packet.Success
}

// run lets some clients get their messages live, some from their queues, and some as retained messages.
func (s *accessScript) run() {
	var publishers []twins
	var afterwards []func() twins
	for _, id := range drawnIDs {
		listener, login, filters := s.random.IntN(2), loginOf(pick(s.script, drawnUsers...), id), pick(s.script, drawnFilters...)
		login.Version = pick(s.script, packet.V311, packet.V5)
		if login.HasUser && s.oneIn(6) {
			login.HasPassword, login.Password = s.oneIn(2), []byte("wrong")
		}
		if s.deniesByName && strings.Contains(login.User+id, "/") {
			continue
		}
		both, isAdmitted := s.logIn(listener, login)
		if !isAdmitted {
			continue
		}
		subscribe := func() twins {
			for _, filter := range filters {
				both.do(func(c *client) { c.subscribe(filter) })
			}
			return both
		}
		subscribe()
		if login.Version == packet.V5 || s.oneIn(2) {
			publishers, afterwards = append(publishers, both), append(afterwards, subscribe)
			continue
		}
		both.do((*client).hangUp)
		afterwards = append(afterwards, func() twins {
			again, _ := s.logIn(listener, login)
			return again
		})
	}
	for i, both := range slices.Repeat(publishers, 8) {
		topic := s.drawLevels("a", "a", "x", "x", "ann", "b.ob", "*", "x y")
		p := packet.Packet{Type: packet.Publish, ID: 1, QoS: 1, Topic: topic, Payload: fmt.Append(nil, i), Retain: s.oneIn(3)}
		both.do(func(c *client) { c.request(p, packet.PubAck) })
	}
	for i, step := range afterwards {
		both := step()
		both.do((*client).ping)
		s.messages += len(both[0].messages)
		if theirs, ours := both[0].received(), both[1].received(); !slices.Equal(theirs, ours) {
			s.t.Fatalf("%s\nadmitted client %d\nMosquitto: %q\nHoldfast:  %q", strings.Join(s.history, "\n"), i, theirs, ours)
		}
	}
}
