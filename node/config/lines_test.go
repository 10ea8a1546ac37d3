package config

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
)

// mistakes are files whose wrong line ends in "#!", by a part of the complaint.
var mistakes = [][2]string{
	{`did you mean "member"`, "name=\"n1\"\n[cluster]\nname=\"a\"\n[[cluster.members]] #!\nname=\"n1\"\nmesh=\"127.0.0.1:1\"\nroutes=\"127.0.0.1:2\"\n"},
	{"letters", `name="edge1.example.com" #!`},
	{`did you mean "cluster"`, "name = 'n1'\n[[clusters.member]] #!\nname = 'n1'\n[[clusters.member]]"},
	{`did you mean "cluster"`, "name = 'n1'\n[clutser.tls] #!\ncert = 'a'"},
	{"must be a table", "name = 'n1'\n[[nats]] #!\nlisten = ':1'"},
	{"must be a list", "[cluster]\nname = 'a'\n[cluster.member] #!\nname = 'n1'"},
	{"unknown key", "store = '''\n[nats]\nx = 1''''\nname = \"a\\\"#[\"\n\"x\" = 1 #!"},
	{"unknown key", "nats = {\n  listen = ':1', # a } comment\n  inculde = 'a', #!\n}"},
	{"not a number", "name = 'a'\n[cluster]\nname = 'c'\nmember = [{\n  name = 'a',\n  mesh = '127.0.0.1:x', #!\n}]"},
	{"at least", "[stan]\n[stan.channels.new-orders]\nmax_age = '1h'\n[stan.channels.\"New-Orders\"]\nmax_age = '1ms' #!"},
	{"same port", strings.Replace(threeOnLoopback, `6001"`, `4222" #!`, 1) + "[nats]\n"},
	{"same port", "nats.listen = ':8222' #!\n[monitor]\n"},
	{"absent.pem", "[cluster.tls]\nkey = 'a'\nca = 'a'\ncert = 'absent.pem' #!"},
	{"absent.key", "[cluster.tls]\ncert = 'config.toml'\nkey = 'absent.key' #!\nca = 'a'"},
	{"", "name = 'a'\nstore = #!\n\n[nats]"},
	{"", "name = 'a'\nstore = \"data #!\n\n[nats]"},
	{"", "name = 'a'\n[nats #!\n\nlisten = ':1'"},
	{"", "name = 'a'\nstore #!\n\n[nats]"},
	{"already", "name = 'a'\n\nname = 'b' #!\n\n[nats]"},
	{"", "name = 'a'\n[[cluster.member] #!\n\nname = 'a'"},
	{"escape", "name = 'a'\nstore = \"C:\\data\" #!\n"},
	{"", "[cluster]\nmember = [\n{name = 'a'},\n{name = b}, #!\n]"},
	{"already", "[nats]\n\n[nats] #!\n\n[log]"},
}

func TestAProblemNamesItsLine(t *testing.T) {
	for _, mistake := range mistakes {
		want, marked := mistake[0], mistake[1]
		before, _, _ := strings.Cut(marked, " #!")
		place := "config.toml:" + strconv.Itoa(1+strings.Count(before, "\n")) + ": "
		for _, text := range []string{marked, strings.Replace(marked, " #!", "", 1)} {
			got := problems(t, text)
			if !slices.ContainsFunc(got, func(p string) bool { return strings.HasPrefix(p, place) && strings.Contains(p, want) }) {
				t.Errorf("%s\ngot %q, want %s…%s", text, got, place, want)
			}
		}
	}
}

func FuzzEveryKeyHasALine(f *testing.F) {
	for _, mistake := range mistakes {
		f.Add(mistake[1])
	}
	f.Fuzz(func(t *testing.T, text string) {
		var tree map[string]any
		text = plainText([]byte(text))
		if _, err := toml.Decode(text, &tree); err != nil {
			return
		}
		lines, _ := findLines(text)
		for key := range tree {
			if lines[foldKey(key)]+lines[key] == 0 && !strings.Contains(text, `\`) { // Go lacks some of TOML's escapes
				t.Errorf("%q has no line in %q", key, text)
			}
		}
	})
}
