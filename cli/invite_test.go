package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/cli/internal/site"
	"holdfast/node/config"
)

// recipes returns the fenced blocks of a language in a page of the manual.
func recipes(page, language string) (blocks []string) {
	text := sure(os.ReadFile(filepath.Join("..", "docs", "operate", page)))
	for _, found := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllSubmatch(text, -1) {
		blocks = append(blocks, string(found[1]))
	}
	return blocks
}

// recipeLine returns a command of the page on sites, as expect takes it.
func recipeLine(block, line int) string {
	return strings.NewReplacer("holdfast ", "", "'", "").Replace(strings.Split(recipes("sites.md", "sh")[block], "\n")[line])
}

func contentOf(file string) string { return string(sure(os.ReadFile(file))) }

// newHub returns the hub of the page on sites, which has invited north.
func newHub(t *testing.T, members int) *secureSite {
	hub := newSecureSite(t, members)
	hub.append(hub.shared(), recipes("sites.md", "toml")[0])
	expect(t, recipeLine(0, 0)+" --dir "+hub.dir, 0, "added site north", "holdfast deploy", "init --hub")
	return hub
}

func (s *secureSite) invitation(name string) string {
	return filepath.Join(s.dir, site.InvitationsDir, name+".toml")
}

var passwordHash = regexp.MustCompile(`\$2a\$[^"]*`)

func TestInviteWritesTheTableAndTheSiteOfTheManual(t *testing.T) {
	t.Parallel()
	hub := newHub(t, 2)
	if text := passwordHash.ReplaceAllString(contentOf(hub.shared()), "…"); !strings.HasSuffix(text, recipes("sites.md", "toml")[1]) {
		t.Errorf("site.toml does not end as the manual says:\n%s", text)
	}
	equal(t, "the invitation's mode", sure(os.Stat(hub.invitation("north"))).Mode().Perm(), 0o600)
	north := t.TempDir()
	expect(t, strings.NewReplacer("invitations/north.toml", hub.invitation("north"), "../north", north).Replace(recipeLine(0, 1)), 0, "holdfast deploy")
	expect(t, "check -c "+filepath.Join(north, "n1", site.ConfigFile), 0, "is valid")
	cfg := sure(config.Peek(filepath.Join(north, "n1", site.ConfigFile)))
	equal(t, "the cluster's name", cfg.Cluster.Name, "north")
	equal(t, "the hub's addresses", len(cfg.Hub.Addresses), 2)
	equal(t, "the subject of the reports", cfg.FleetSubject(), "holdfast.fleet.north.n1")

	expect(t, "init --open --hub "+hub.invitation("north")+" --dir "+t.TempDir()+" n1=10.1.0.1", exitUsage, "--secure")
	expect(t, "init --secure --hub "+hub.shared()+" --dir "+t.TempDir()+" n1=10.1.0.1", exitFailed, "no invitation")
}

func TestInviteAgainFollowsTheTableAndKeepsThePassword(t *testing.T) {
	t.Parallel()
	hub := newHub(t, 1)
	again := "invite north --dir " + hub.dir
	read := func() *config.Hub { return sure(config.PeekHub(hub.invitation("north"))).Hub }
	first := read()
	hub.replace(hub.shared(), `, { bucket = "settings" }`, "")
	hub.replace(hub.shared(), "[site_port]", "[site_port]\naddresses = ['hub.example.com:7522']")
	before := contentOf(hub.shared())
	expect(t, again, 0, "wrote")
	equal(t, "site.toml", contentOf(hub.shared()), before)
	second := read()
	equal(t, "the password", second.Password, first.Password)
	equal(t, "the mirrors", fmt.Sprint(second.Mirrors), "[{COMMANDS 168h0m0s 0 0 0 false false}]")
	equal(t, "the addresses", fmt.Sprint(second.Addresses), "[hub.example.com:7522]")
	if len(second.CertificateHosts) != 1 || !strings.HasPrefix(first.Addresses[0], second.CertificateHosts[0]+":") {
		t.Errorf("the hosts behind NAT are %q", second.CertificateHosts)
	}

	if err := os.Remove(hub.invitation("north")); err != nil {
		t.Fatal(err)
	}
	expect(t, again, exitFailed, "--new-password")
	expect(t, again+" --new-password --output "+hub.config(1), exitFailed, "is no invitation")
	equal(t, "site.toml", contentOf(hub.shared()), before)
	expect(t, again+" --new-password", 0)
	equal(t, "site.toml but for its hashes", passwordHash.ReplaceAllString(contentOf(hub.shared()), ""), passwordHash.ReplaceAllString(before, ""))
	expect(t, again, 0) // it compares the password with the hash
	if read().Password == first.Password {
		t.Error("the password has stayed")
	}
}

func TestARefusedInvitationChangesNothing(t *testing.T) {
	t.Parallel()
	hub := newHub(t, 1)
	before := contentOf(hub.shared())
	for arguments, want := range map[string]string{
		"south --collect READINGS:NONE":                                    `add [[stream]] with name = "NONE"`,
		"south --object-store firmware":                                    `add [[object_store]] with name = "firmware"`,
		"south --receive COMMANDS:a..b":                                    "must be a subject",
		"south --receive COMMANDS:commands/south/#":                        `write "commands.south.>"`,
		"south --collect READINGS:ALL:readings/south/#":                    `write "readings.south.>"`,
		"south --receive COMMANDS:commands.all,command.south.>":            `"command.south.>" matches none of its subjects`,
		"south --nats-server 127.0.0.1:7422 --receive COMMANDS:commands.+": `write "commands.*"`,
		"south --receive COMMANDS:a.*,a.b":                                 "overlaps",
		"south --receive COMMANDS --receive COMMANDS":                      "twice",
		"south --receive ALL --collect ALL:ALL":                            "send back",
		"south --account SYS":                                              "account with JetStream",
		"south --output " + hub.invitation("north"):                        "is no invitation of site south",
		"south --authority " + newCertificate(t).Files.CA:                  "--authority",
		"south --max-bytes-per-day lots":                                   `a size such as "1GB"`,
		"north --max-bytes-per-day 1GB":                                    "edit its [[site]] table",
		"north --bucket settings":                                          "edit its [[site]] table",
		"North":                                                            "already used",
		"hub":                                                              "JetStream domain",
		"holdfast":                                                         "own cluster",
		"ACK":                                                              "own subjects",
	} {
		expect(t, "invite --dir "+hub.dir+" "+arguments, exitFailed, want)
		equal(t, "site.toml after "+arguments, contentOf(hub.shared()), before)
	}
	expect(t, "invite a.b", exitUsage, "site name")
	expect(t, "invite south --collect READINGS", exitUsage, "READINGS:ALL")
	equal(t, "the invitations", len(sure(os.ReadDir(filepath.Dir(hub.invitation("north"))))), 1)
}

func TestAFilterOfAnExistingTableStopsNoChangeOfThePassword(t *testing.T) {
	t.Parallel()
	for _, filter := range []string{"command.north.>", "commands/north/#"} {
		hub := newHub(t, 1)
		hub.replace(hub.shared(), "commands.north.>", filter)
		password := func() string { return sure(config.PeekHub(hub.invitation("north"))).Hub.Password }
		before := password()
		expect(t, "invite north --new-password --dir "+hub.dir, 0)
		if password() == before {
			t.Errorf("%s: the password has stayed", filter)
		}
		expect(t, "invite north --dir "+hub.dir, 0)
		expect(t, "invite south --receive COMMANDS:commands.south.> --dir "+hub.dir, 0)
	}
}

func TestCheckWarnsOfAFilterThatMatchesNothing(t *testing.T) {
	t.Parallel()
	const unmatched = "matches none of its subjects"
	hub := newHub(t, 1)
	north, _ := joinHub(t, hub.invitation("north"), "")
	writeFile(t, hub.shared(), strings.Replace(contentOf(hub.shared()), `["commands.north.>"]`, `["command.north.>"]`, 1))
	expect(t, "check -c "+hub.config(1), 0, `"command.north.>" `+unmatched, "is valid")

	shared := filepath.Join(north, site.SharedFile)
	writeFile(t, shared, strings.Replace(contentOf(shared), `["readings.north.>"]`, `["reading.north.>"]`, 1))
	expect(t, "check -c "+filepath.Join(north, "n1", site.ConfigFile), 0, `"readings.north.>" `+unmatched, "is valid")
}

func TestCheckWarnsOfAStreamThatASiteCanFill(t *testing.T) {
	t.Parallel()
	hub := newHub(t, 1)
	warnings := func() int {
		expect(t, "prepare --dir "+hub.dir, 0)
		return strings.Count(outputOf("check -c "+hub.config(1))(), "can fill the hub")
	}
	hub.append(hub.shared(), "[[stream]]\nname = 'WEEK'\nmax_age = '7d'\n")
	expect(t, "invite south --collect READINGS:WEEK --max-bytes-per-day 1.5MB --dir "+hub.dir, 0)
	equal(t, "the limit", sure(config.Peek(hub.config(1))).Sites[1].MaxBytesPerDay, 3<<19)
	equal(t, "the warnings with limits", warnings(), 0)
	expect(t, "invite east --collect READINGS:WEEK --collect EVENTS:WEEK --dir "+hub.dir, 0)
	equal(t, "the warnings with an unlimited site", warnings(), 1)
}

func TestCheckNamesTheRemedyForAHubOrASite(t *testing.T) {
	t.Parallel()
	hub, certificate := newHub(t, 1), newCertificate(t).Files
	operator, _, _ := newOperator(t)
	table := "[[site]]\nname = 'north'\npassword_hash = '" + passwordHash.FindString(contentOf(hub.shared())) + "'\n"
	secure := fmt.Sprintf("nats.tls = { cert = %q, key = %q }\n", certificate.Cert, certificate.Key)
	joins := fmt.Sprintf("include = [%q]\n", hub.invitation("north"))
	const users = "authorization { users: [{user: a, password: b}] }\n"
	for _, c := range []struct{ keys, settings, want string }{
		{secure + table, operator, "connect the site by hand"},
		{joins, operator, "connect the site by hand"},
		{table, users, "set cert and key in [nats.tls]"},
		{secure + table, "", "holdfast user add"},
		{secure + table, users + "no_auth_user: a", "no_auth_user"},
		{secure + table, "authorization { token: t }", "make that a [[user]]"},
		{secure + table, users + "leafnodes { port: 7522 }", "needs a tls block"},
		{secure + table, users + "leafnodes { authorization { user: l, password: p } }", "move them into an account"},
		{secure + "site_port.listen = '127.0.0.1:4222'\n" + table, users, "same port"},
		{secure + "nats.listen = '127.0.0.1:65000'\n" + table, users, "set one in [site_port]"},
		{secure + "[[site]]\nname = 'north'\npassword_hash = 'plain'", users, "must be a bcrypt hash"},
		{secure + table + "receives = [{ bucket = 'b', filter = 'k' }]", users, "remove the filter"},
		{secure + table + "receives = [{ bucket = 'b', stream = 'S' }]", users, "one of stream, bucket and object_store"},
		{secure + table + "receives = [{ steam = 'S' }]", users, `in [[site.receives]]; did you mean "stream"`},
		{secure + table + "collect = [{ stream = 'S' }]", users, `into = "ALL"`},
		{secure + table + "collect = [{ stream = 'S', into = 'M' }]\n[[stream]]\nname = 'M'\nmirror.name = 'O'", users, "use another stream"},
		{secure + table + "collect = [{ stream = 'S', into = 'A' }]\n[[stream]]\nname = 'A'\nsources = [{ name = 'S', domain = 'north' }]", users, "remove it there"},
		{joins, "jetstream { domain: other }", "remove that domain"},
		{joins, "accounts { A { jetstream: enabled }, B { jetstream: enabled } }", `account = "A"`},
		{joins + "fleet.site = 'other'", "", "remove the [fleet] table"},
		{joins + "[[stream]]\nname = 'COMMANDS'\nsubjects = ['c']", "", "keep only its limits"},
		{"hub.site = 'north'", "", "run `holdfast invite` at the hub again"},
	} {
		file := writeFile(t, "holdfast.toml", fmt.Sprintf("store = 'data'\nnats.include = %q\n%s", writeFile(t, "nats.conf", c.settings), c.keys))
		expect(t, "check -c "+file, exitFailed, c.want)
	}
	accounts := writeFile(t, "nats.conf", "accounts { A { jetstream: enabled }, B { jetstream: enabled } }")
	expect(t, "check -c "+writeFile(t, "holdfast.toml", joins+fmt.Sprintf("store = 'data'\nhub.account = 'B'\nnats.include = %q", accounts)), 0, "does not declare")
}
