package wildcard

import (
	"crypto/sha256"
	"fmt"
	"testing"
)

// The expected answers in this file were recorded from nats-server 2.15.2 and 2.15.3. They are
// part of the log format: do not update them for a later release of the server.

func TestCollide(t *testing.T) {
	for _, c := range []struct {
		a, b    string
		v1, now bool
	}{
		{"a.b", "a.b", true, true},
		{"a.b", "a.c", false, false},
		{"a.*", "a.b", true, true},
		{"a.*", "a.b.c", false, false},
		{"a.>", "a", false, false},
		{"a.>", "*.b.c", true, true},
		{"a.*", "*.b.>", false, false},
		{"*a", "b", false, false},
		{"*a.*", "b.c", true, false},
		{">a.*", "b.c", false, false},
		{">a.*", "b.*", true, false},
		{"*a.>", "p.*a.>", true, false},
		{"a..*", "a..b", false, false},
	} {
		for _, pair := range [][2]string{{c.a, c.b}, {c.b, c.a}} {
			if v1, now := CollideV1(pair[0], pair[1]), Collide(pair[0], pair[1]); v1 != c.v1 || now != c.now {
				t.Errorf("%q: CollideV1 %v and Collide %v, want %v and %v", pair, v1, now, c.v1, c.now)
			}
		}
	}
}

// subjects returns every subject of one to three of the tokens.
func subjects(tokens ...string) (all []string) {
	for _, a := range tokens {
		all = append(all, a)
		for _, b := range tokens {
			all = append(all, a+"."+b)
			for _, c := range tokens {
				all = append(all, a+"."+b+"."+c)
			}
		}
	}
	return all
}

// collisions hashes the answers for all pairs of short subjects.
func collisions(collide func(a, b string) bool) string {
	var answers []byte
	all := subjects("", "a", "b", "*", ">", "*a", ">a", "a*")
	for _, a := range all {
		for _, b := range all {
			answers = fmt.Append(answers, collide(a, b))
		}
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(answers))
}

// validities hashes the answers for short subjects, and for every byte alone and in a token.
func validities(valid func(string) bool) string {
	var answers []byte
	all := subjects("", "a", "*", ">", "*a", ">>", " ", "a b", "\u00a0")
	for b := range 256 {
		all = append(all, string([]byte{byte(b)}), string([]byte{'a', byte(b), 'b'}))
	}
	for _, subject := range all {
		answers = fmt.Append(answers, valid(subject))
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(answers))
}

func TestAnswersNeverChange(t *testing.T) {
	for _, c := range []struct{ name, got, want string }{
		{"CollideV1", collisions(CollideV1), "03cd4297b6830b68"},
		{"Collide", collisions(Collide), "d5f42dc8588de3b7"},
		{"ValidForPublish", validities(ValidForPublish), "770db78e86a91b69"},
	} {
		if c.got != c.want {
			t.Errorf("the answers of %s have the hash %s, want %s: entries in existing logs would change their meaning", c.name, c.got, c.want)
		}
	}
}
