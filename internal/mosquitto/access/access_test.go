package access

import (
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/passwords"
)

const sampleACL = `topic read public/#
user pump
topic plant/#
topic deny plant/safe/+
topic write v1.2/Living room
user dashboard
topic read #
pattern plant/safe/%u
pattern own/%c/#
pattern deny plant/open
pattern deny own/+/key
`

func edited(text string) string {
	return strings.NewReplacer("\n", " \t\r\n\t", "topic ", "topic\t", "read ", "read \t").Replace(text)
}

func listenerWith(acl string) (*Listener, []conf.Problem) {
	var ld loader
	l := &Listener{acl: ld.parseACL("acl", []byte(acl))}
	l.AllowsAnonymous = true
	return l, ld.problems
}

func TestAnACLDecidesInMosquittosOrder(t *testing.T) {
	for _, text := range []string{sampleACL, edited(sampleACL), strings.ReplaceAll(sampleACL, "\n", "\r")} {
		l, problems := listenerWith(text)
		if problems != nil {
			t.Fatal(problems)
		}
		for _, c := range []struct {
			user, clientID, topic string
			want                  Action
		}{
			{"", "c", "public/a", Read}, {"pump", "c", "public/a", 0}, {"", "c", "plant/safe/", 0},
			{"pump", "c", "plant", Read | Write}, {"pump", "c", "plant/safe/pump", 0}, {"pump", "c", "plant/open", Read | Write},
			{"pump", "c", "v1.2/Living room", Write}, {"pump", "c", "v1/2/Living room", 0},
			{"other", "c", "plant/safe/other", Read | Write}, {"other", "c", "own/c/a", Read | Write}, {"other", "c", "own/c/key", 0},
			{"other", "+", "own/c/a", 0}, {"#", "c", "own/c/a", 0}, {"other", "*", "own/c/a", 0}, {"other", "%u", "own/other/a", 0},
			{"dashboard", "+", "a", Read}, {"dashboard", "c", "$SYS/broker/uptime", 0},
		} {
			subject, _ := natsmap.Subject(c.topic)
			grants := l.Grants(c.user, c.clientID)
			for _, action := range []Action{Read, Write} {
				if got := grants.Permit(action, subject); got != (c.want&action != 0) {
					t.Errorf("%+v: action %d is permitted: %t", c, action, got)
				}
			}
		}
	}
}

func TestABadLineOfAnACLIsRefused(t *testing.T) {
	for _, line := range []string{"topic", "user", "topic dney a", "topics a", "pattern deny a/#/b"} {
		if _, problems := listenerWith("\n" + line); len(problems) != 1 || problems[0].Line != 2 {
			t.Errorf("%s: %v", line, problems)
		}
	}
}

func TestADenialAppliesForEachPrefixOfAName(t *testing.T) {
	l, _ := listenerWith("pattern own/%c/#\npattern deny own/%c/admin/#\npattern both/%u/%c/#\npattern deny both/%u/%c/key\n")
	deep := strings.Repeat("a/", maxPrefixes) + "a"
	for _, c := range []struct {
		user, clientID, topic string
		want                  bool
	}{
		{"u", "pump/admin", "own/pump/admin/key", false}, {"u", "pump/admin/x", "own/pump/admin/x", false},
		{"u", "hall1/pump/admin", "own/hall1/pump/admin", false}, {"u/c", "key", "both/u/c/key", true}, {"u", "c/key", "both/u/c/key", false},
		{"u", "hall1/pump", "own/hall1/pump/state", true}, {"u", "hall1/pump", "own/hall1/pump/admin", false},
		{"u", "pump/administrator", "own/pump/administrator", true}, {"u", deep, "own/" + deep, false},
	} {
		subject, _ := natsmap.Subject(c.topic)
		grants := l.Grants(c.user, c.clientID)
		if grants.Permit(Read, subject) != c.want || grants.Permit(Write, subject) != c.want || grants.within(">").Permit(subject) != c.want {
			t.Errorf("%+v does not hold", c)
		}
	}
}

func TestTheUsersThatLoseATopicThroughAPrefixAreNamed(t *testing.T) {
	const denial = "pattern deny dev/%u/+/config\n"
	for acl, want := range map[string]string{
		denial + "pattern dev/%u/#":                   "[site/pump]",
		denial + "pattern read dev/#":                 "[site/pump]",
		denial + "pattern dev/%u/state":               "[]",
		"pattern deny dev/%u/admin\npattern dev/%u/#": "[]",
		"pattern deny dev/%c/key\npattern dev/%c/#":   "[]",
	} {
		l, _ := listenerWith(acl)
		l.users = map[string]passwords.Hash{"site/pump": {}, "pump": {}}
		rules := Rules{Listeners: []*Listener{l, {users: l.users}}}
		if got := fmt.Sprint(rules.NarrowedUsers()); got != want {
			t.Errorf("%q narrows %s, want %s", acl, got, want)
		}
	}
}

func TestAUsersOwnLineGivesBackWhatAPrefixDenies(t *testing.T) {
	const patterns = "pattern deny dev/%u/+/config\npattern dev/%u/#\n"
	for acl, want := range map[string]bool{patterns: false, patterns + "user site/pump\ntopic dev/site/pump/config": true} {
		l, _ := listenerWith(acl)
		grants := l.Grants("site/pump", "c")
		if grants.Permit(Write, "dev.site.pump.config") != want {
			t.Errorf("%q: the right to publish is not %t", acl, want)
		}
	}
}

func TestRightsNarrowNothingIfTheListenersOfAUserDisagree(t *testing.T) {
	strict, _ := listenerWith(sampleACL)
	rules := Rules{Listeners: []*Listener{strict, {users: map[string]passwords.Hash{"pump": {}}}}}
	if rules.Rights("pump", "c", ">") != "" || rules.Rights("other", "c", ">").Permit("a") {
		t.Error("only pump can log in at the listener without an ACL")
	}
}

func FuzzQueuesGetWhatTheACLLetsAClientRead(f *testing.F) {
	for _, filter := range []string{"#", "plant/#", "+/+/+", "own/c/#", "plant/safe/+", "$SYS/#"} {
		for _, topic := range []string{"plant", "plant/safe/a", "plant/a/b", "own/c", "own/c/key", "$SYS/a"} {
			f.Add(sampleACL, "pump", "c", filter, topic)
			f.Add(sampleACL, "dashboard", "c", filter, topic)
		}
	}
	f.Fuzz(func(t *testing.T, acl, user, clientID, filter, topic string) {
		l, problems := listenerWith(acl)
		parsed, badFilter := natsmap.ParseFilter(filter)
		subject, badTopic := natsmap.Subject(topic)
		_, isValid := natsmap.AppendTopic(nil, subject)
		if problems != nil || badFilter != nil || badTopic != nil || !isValid || strings.HasPrefix(topic, "$share") || !covers(filter, topic) {
			return
		}
		grants := l.Grants(user, clientID)
		if rights := grants.within(parsed.Pattern); rights.Permit(subject) != grants.Permit(Read, subject) {
			t.Errorf("the rights %q and the ACL disagree", rights)
		}
	})
}

func hashOf(password string) string {
	sum := sha512.Sum512([]byte(password + "salt"))
	return "$6$c2FsdA==$" + base64.StdEncoding.EncodeToString(sum[:])
}

var samplePasswords = fmt.Sprintf("Living room : %s\n# comment\nplain:secret\nempty:\nLiving room:%s\n", hashOf("first"), hashOf("first"))

func TestAUserWithTwoHashesIsRefused(t *testing.T) {
	var ld loader
	ld.parsePasswords("passwd", []byte(samplePasswords+"Living room:"+hashOf("second")))
	if got := fmt.Sprint(ld.problems); !strings.Contains(got, `passwd:6: the user "Living room" has another hash in line 1`) {
		t.Errorf("problems: %s", got)
	}
}

func TestBadAndRepeatedLinesOfPasswordsAreSkipped(t *testing.T) {
	for _, text := range []string{samplePasswords, edited(samplePasswords), strings.ReplaceAll(samplePasswords, "\n", "\r")} {
		var ld loader
		users := ld.parsePasswords("passwd", []byte(text))
		if err := passwords.Verify(users["Living room"], []byte("first"), passwords.Caller{}); err != nil || len(users) != 1 {
			t.Errorf("%d users: %v", len(users), err)
		}
		if warnings := ld.rules.Warnings; len(warnings) != 3 || strings.Contains(fmt.Sprint(warnings), "secret") {
			t.Errorf("warnings: %v", warnings)
		}
	}
}

func FuzzAPasswordFileAdmitsNobodyWithoutAHash(f *testing.F) {
	f.Add(samplePasswords, "empty")
	f.Add(":"+hashOf(""), "")
	f.Fuzz(func(t *testing.T, text, user string) {
		l := Listener{users: new(loader).parsePasswords("passwd", []byte(text))}
		if who, err := l.Identify(Claim{User: user, HasPassword: true}); err == nil && (who.Hash == nil || user == "") {
			t.Error("the user gets in")
		}
	})
}

func TestAListOfCiphersIsAppliedOrRefused(t *testing.T) {
	for list, want := range map[string]int{
		"HIGH:!aNULL:!MD5": len(suites), "DEFAULT:!AES128-SHA": len(suites) - 1, "AES128-SHA:DHE-RSA-AES128-SHA": 1,
		"DEFAULT@SECLEVEL=1": len(suites), "AES128-SHA:@SECLEVEL=0": 1, "DEFAULT:@SECLEVEL=3": 0,
		"HIGH:!SHA1": 0, "HIGH:-AES128-SHA": 0, "DHE-RSA-AES128-SHA": 0,
	} {
		var ld loader
		if got := ld.cipherSuites(conf.Line{Key: "ciphers", Value: list}); len(got) != want || (want == 0) != (ld.problems != nil) {
			t.Errorf("%s: %d suites, %v", list, len(got), ld.problems)
		}
	}
}
