package config

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"
)

func load(t *testing.T, text string) *Config {
	t.Helper()
	c, err := Load(write(t, "config.toml", text, 0o644), Overrides{})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return c
}

func asUTF16(text string) string {
	encoded, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+text)))
	return string(encoded)
}

func TestSpellingsGiveTheSameConfiguration(t *testing.T) {
	plain := "store = '/data'\nstore_limit_mb = 4096\nscrub_mb_per_s = 20\n" + threeOnLoopback + "[nats]\nlisten = '127.0.0.1:4000'\n[log]\nlevel = 'warn'\n"
	want := load(t, plain)
	texts := []string{"\ufeff" + plain, asUTF16(plain), strings.ReplaceAll(plain, "\n", "\r\n"),
		strings.ReplaceAll(plain, "\n", "\r"), strings.ReplaceAll(plain, " ", "\u00a0")}
	for _, change := range [][2]string{
		{"[nats]", "[NATS]"}, {"[cluster]", "[Cluster]"}, {"store_limit_mb", "Store-Limit-MB"},
		{"'127.0.0.1:4000'", "' 127.0.0.1: 4000\u00a0'"}, {`"n1"`, "\"n1 \u200b\""}, {"'/data'", "' /data '"}, {"'warn'", "'WARN'"},
		{"4096", "'4GB'"}, {"4096", "'4 GiB'"}, {"4096", "'4g'"}, {"4096", "'4096'"}, {"4096", "4096.0"}, {"4096", "'4194304 KB'"},
		{"4096", "'0.00390625TB'"}, {"= 20", "= '20MB/s'"},
	} {
		texts = append(texts, strings.Replace(plain, change[0], change[1], 1))
	}
	for _, text := range texts {
		if changed := want.ChangedKeys(load(t, text)); changed != nil {
			t.Errorf("%v differ in:\n%s", changed, text)
		}
	}
}

func TestMistakesAreExplained(t *testing.T) {
	for text, want := range map[string]string{
		"store_limit_mb = 0":                         `1: store_limit_mb = 0: must be a whole number of MB from 16 to 2147483647, or a size such as "4GB"; omit the key for no limit`,
		"store_limit_mb = '1,5GB'":                   `1: store_limit_mb = "1,5GB": must be`,
		"store_limit_mb = '40.960'":                  `1: store_limit_mb = "40.960": must be`,
		"store_limit_mb = 4GB":                       `text needs quotes: store_limit_mb = "4GB"`,
		"name = “n1”":                                "straight quotes",
		"\n[NATS]\nLISTEN = '127.0.0.256:1'":         `3: nats.listen = "127.0.0.256:1": "127.0.0.256" is not an IP address or a host name`,
		"nats.listen = 'a,b:1'":                      "is not an IP address or a host name",
		"name = 'a'\nNAME = 'b'":                     "name is given in two spellings",
		"[NAST]":                                     `1: unknown key "NAST"; did you mean "nats"?`,
		"log.level = 'loud'":                         `1: log.level = "loud": must be`,
		"log.format = 'xml'":                         `1: log.format = "xml": must be`,
		"port: 4222\njetstream {\n store_dir: /x\n}": "nats.include",
		"jetstream {}":                               "nats.include",
		`{"port": 4222}`:                             "nats.include",
		"port = 4222":                                "nats.include",
		"store = '~no-such-account/x'":               "no-such-account",
	} {
		if got := problems(t, text); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%s:\ngot  %q\nwant %s", text, got, want)
		}
	}
	expect(t, strings.Replace(threeOnLoopback, "127.0.0.1:7002", "127.0.0.256:7002", 1),
		`config.toml:10: mesh = "127.0.0.256:7002" of member "n2": "127.0.0.256" is not an IP address`)
	expect(t, "name = 'a'\n[cluster]\nname = 'c'\nmember = [\n{name = 'a', mesh = '127.0.0.1:1', routes = '127.0.0.1:2'},\n{name = 'b', mesh = '127.0.0.1:3'},\n]",
		`config.toml:6: routes of member "b" is missing`)
}

func TestPathsAreExpanded(t *testing.T) {
	t.Setenv("HOME", "/home/someone")
	t.Setenv("STATE_DIRECTORY", "/var/lib/a:/var/lib/b")
	t.Setenv("UNSET", "")
	for written, want := range map[string]string{
		"~": "/home/someone", "~/holdfast": "/home/someone/holdfast", "/a/~/b": "/a/~/b",
		"$STATE_DIRECTORY/data": "/var/lib/a/data", "${HOME}x": "/home/someonex", "${UNSET:-/srv}/x": "/srv/x", "/a$$HOME$": "/a$HOME$",
	} {
		if got := load(t, "store = '"+written+"'").Store; got != want {
			t.Errorf("%s: %s, want %s", written, got, want)
		}
	}
	file := write(t, "config.toml", "store = '$UNSET/data'", 0o644)
	if _, err := Peek(file, "store"); err == nil || !strings.Contains(err.Error(), `:1: store = "$UNSET/data": the environment variable UNSET is not set`) {
		t.Errorf("a variable that is not set: %v", err)
	}
	if _, err := Peek(file, "monitor.listen"); err != nil {
		t.Errorf("a command that needs no store: %v", err)
	}
	if _, err := Load(file, Overrides{Store: "/data"}); err != nil {
		t.Errorf("with --store: %v", err)
	}

	public := strings.NewReplacer("127.0.0.1:7002", "10.0.0.2:7002", "[cluster]", "[cluster]\nsecret_file = '$CREDENTIALS_DIRECTORY/secret'").Replace(threeOnLoopback)
	t.Setenv("CREDENTIALS_DIRECTORY", "")
	expect(t, public, `config.toml:3: cluster.secret_file = "$CREDENTIALS_DIRECTORY/secret": the environment variable CREDENTIALS_DIRECTORY is not set`)
	t.Setenv("CREDENTIALS_DIRECTORY", filepath.Dir(write(t, "secret", longSecret, 0o400)))
	expect(t, public)
}

// The first release created directories named ~ and $STATE_DIRECTORY, and they hold data.
func TestAnExistingPathIsNotExpanded(t *testing.T) {
	for _, written := range []string{"~/holdfast", "$NEVER_SET/data"} {
		file := write(t, "config.toml", "store = '"+written+"'", 0o644)
		store := filepath.Join(filepath.Dir(file), written)
		if err := os.MkdirAll(store, 0o700); err != nil {
			t.Fatal(err)
		}
		if c, err := Load(file, Overrides{}); err != nil || c.Store != store || len(c.Notes()) != 1 {
			t.Errorf("%s: %+v, %v", written, c, err)
		}
	}
}

func TestASecretSurvivesAWindowsEditor(t *testing.T) {
	const secret = "the first line of a secret\nand the second"
	windows := strings.ReplaceAll(secret, "\n", "\r\n") + "\r\n"
	for _, content := range []string{"\ufeff" + secret, windows, asUTF16(windows)} {
		c := Config{Cluster: Cluster{SecretFile: write(t, "secret", content, 0o600)}}
		if got, err := c.Secret(); err != nil || !reflect.DeepEqual(got, []byte(secret)) {
			t.Errorf("%q: %q, %v", content, got, err)
		}
	}
}
