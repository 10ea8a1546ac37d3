package stanmap

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestNames(t *testing.T) {
	for name, valid := range map[string][2]bool{ // as a channel, as a pattern
		"a": {true, true}, "a.b-ü": {true, true}, "a.*": {false, true}, "a.>": {false, true}, strings.Repeat("a", MaxChannelBytes+1): {},
		"": {}, ".a": {}, "a.": {}, "a..b": {}, "a/b": {}, "a b": {}, "a*": {}, ">.a": {}, "a\xff": {}, "a\n": {},
	} {
		if got := [2]bool{ValidChannel(name), ValidPattern(name)}; got != valid {
			t.Errorf("%q is valid as a channel and as a pattern: %v, want %v", name, got, valid)
		}
	}
	if got := StreamName("a" + strings.Repeat("ü", 200)); len(got) > maxStreamBytes || !utf8.ValidString(got) {
		t.Errorf("the stream of a long name is %q", got)
	}
	if got := Subject("$JS.API.INFO", false) + " " + Subject("a.b", false) + " " + Subject("a.b", true) + " " + StreamName("a.b"); got != "_STAN.channel.$JS.API.INFO a.b _STAN.channel.a.b a_b" {
		t.Errorf("subjects and stream: %s", got)
	}
}

func TestNarrowerPatternsOverrideWiderOnes(t *testing.T) {
	number := func(n int64) *int64 { return &n }
	s := Settings{Limits: Limits{MaxMsgs: 1, MaxBytes: 1, MaxSubs: 1}, Channels: map[string]Overrides{
		"a.>": {MaxMsgs: number(2), MaxBytes: number(2)}, "a.*": {MaxMsgs: number(3)}, "a.!": {MaxMsgs: number(0)},
	}}
	for name, want := range map[string]Limits{
		"a": s.Limits, "a.b.c": {MaxMsgs: 2, MaxBytes: 2, MaxSubs: 1}, "a.>": {MaxMsgs: 2, MaxBytes: 2, MaxSubs: 1},
		"a.b": {MaxMsgs: 3, MaxBytes: 2, MaxSubs: 1}, "a.!": {MaxBytes: 2, MaxSubs: 1},
	} {
		if got := s.LimitsOf(name); got != want {
			t.Errorf("%s has the limits %+v, want %+v", name, got, want)
		}
	}
}

func FuzzReplyHeader(f *testing.F) {
	f.Add("_INBOX.x")
	f.Add(" a\r\nNats-Rollup: all%4")
	f.Fuzz(func(t *testing.T, reply string) {
		DecodeReply([]byte(reply))
		value := bytes.TrimSuffix(bytes.TrimPrefix(ReplyHeader(reply), []byte("NATS/1.0\r\nStan-Reply: ")), []byte("\r\n\r\n"))
		if got := DecodeReply(value); got != reply || bytes.ContainsAny(value, " \r\n") {
			t.Fatalf("%q is written as %q and read as %q", reply, value, got)
		}
	})
}
