package cli

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/cli/internal/site"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/config"
)

const noteOnDevices = "MQTT clients get no messages"

// declaredStreams returns the streams of a site's first member, with those that follow from its invitation.
func declaredStreams(t *testing.T, dir string) map[string]server.StreamConfig {
	streams := map[string]server.StreamConfig{}
	for _, d := range sure(config.Load(filepath.Join(dir, "n1", site.ConfigFile), config.Overrides{OtherMachine: true})).Definitions() {
		stream := server.StreamConfig{Storage: server.FileStorage} // the zero value has no JSON
		if d.Consumer == "" {
			equal(t, "the definition of "+d.Stream, json.Unmarshal([]byte(d.Config), &stream), nil)
			streams[d.Stream] = stream
		}
	}
	return streams
}

// joinHub runs init, and returns the new directory and the output.
func joinHub(t *testing.T, invitation, flags string) (dir, out string) {
	dir = t.TempDir()
	code, out := holdfast(strings.Fields(fmt.Sprintf("init %s --hub %s --dir %s n1=10.1.0.1", flags, invitation, dir))...)
	if code != 0 {
		t.Fatal(out)
	}
	return dir, out
}

func notesOnDevices(dir string) int {
	return strings.Count(outputOf("check -c "+filepath.Join(dir, "n1", site.ConfigFile))(), noteOnDevices)
}

func TestInitGivesDevicesTheReceivedSubjects(t *testing.T) {
	t.Parallel()
	hub := newHub(t, 1)
	hub.append(hub.shared(), `
[[stream]]
name = "PRICES"
subjects = ["prices.>", "offers.*"]
max_age = "36h"
max_bytes = "2MiB"
max_msgs = 70
max_msgs_per_subject = 3
allow_msg_ttl = true
[[stream]]
name = "NEWS"
`)
	for i, test := range []struct{ receive, want string }{
		{"COMMANDS:commands.a.>,commands.all.*", "commands.a.> commands.all.*"},
		{"PRICES", "prices.> offers.*"},
		{"PRICES:>", "prices.> offers.*"},
		{"NEWS", "NEWS"},
		{"ALL:readings.a.>", "readings.a.>"},
		{"ALL", ""},
		{"ALL:>", ""},
	} {
		name := fmt.Sprint("shop", i)
		stream, _, _ := strings.Cut(test.receive, ":")
		expect(t, fmt.Sprintf("invite %s --bucket settings --receive %s --dir %s", name, test.receive, hub.dir), 0)
		plain, plainOut := joinHub(t, hub.invitation(name), "")
		dir, out := joinHub(t, hub.invitation(name), "--mqtt")
		got := declaredStreams(t, dir)[stream]
		equal(t, "the subjects of "+test.receive, got.Metadata[mqttlog.FeedKey], test.want)
		delete(got.Metadata, mqttlog.FeedKey)
		equal(t, "the rest of "+test.receive, string(sure(json.Marshal(got))), string(sure(json.Marshal(declaredStreams(t, plain)[stream]))))
		notes := 0
		if test.want == "" {
			notes = 1
		}
		equal(t, "the notes of init for "+test.receive, strings.Count(out, noteOnDevices), notes)
		equal(t, "the notes of check for "+test.receive, notesOnDevices(dir), notes)
		equal(t, "the notes without MQTT", strings.Count(plainOut, noteOnDevices)+notesOnDevices(plain), 0)
	}
}

func TestAnInvitationKeepsItsSubjects(t *testing.T) {
	t.Parallel()
	hub := newHub(t, 1)
	subjectsFrom := func(invitation string) string {
		dir, _ := joinHub(t, invitation, "--mqtt")
		return declaredStreams(t, dir)["COMMANDS"].Metadata[mqttlog.FeedKey]
	}
	saved := "\uFEFF" + strings.ReplaceAll(contentOf(hub.invitation("north")), "\n", "\r\n")
	equal(t, "the subjects in a file from Windows", subjectsFrom(writeFile(t, "north.toml", saved)), "commands.north.>")

	before := contentOf(hub.invitation("north"))
	expect(t, "authority add --dir "+hub.dir, 0)
	expect(t, "prepare --dir "+hub.dir, 0)
	equal(t, "the invitation has a new authority", contentOf(hub.invitation("north")) != before, true)
	equal(t, "the subjects with the new authority", subjectsFrom(hub.invitation("north")), "commands.north.>")
}

func TestTheAdviceForUnknownSubjectsGivesDevicesTheCommands(t *testing.T) {
	t.Parallel()
	hub := newHub(t, 1)
	ofRelease11 := regexp.MustCompile(`# The subjects.*\n`).ReplaceAllString(contentOf(hub.invitation("north")), "")
	dir, out := joinHub(t, writeFile(t, "north.toml", ofRelease11), "--mqtt")
	shared := filepath.Join(dir, site.SharedFile)
	before, table := contentOf(shared), regexp.MustCompile(`(?s)\[\[stream\]\].*?}\n`).FindString(out)
	for _, test := range []struct {
		table string
		notes int
	}{
		{"", 1},
		{"[[stream]]\nname = 'COMMANDS'\n", 1},
		{strings.Replace(table, config.SubjectsPlaceholder, "", 1), 0},
		{strings.Replace(table, config.SubjectsPlaceholder, "commands.>", 1), 0},
	} {
		writeFile(t, shared, before+test.table)
		expect(t, "prepare --dir "+dir, 0, "is valid")
		equal(t, "the notes with "+test.table, notesOnDevices(dir), test.notes)
	}
	commands := declaredStreams(t, dir)["COMMANDS"]
	equal(t, "the subjects", commands.Metadata[mqttlog.FeedKey], "commands.>")
	equal(t, "the limit", commands.MaxAge, 7*24*time.Hour)
}

func TestCheckNamesTheReceivedSubjectsThatDevicesDoNotGet(t *testing.T) {
	t.Parallel()
	hub := newHub(t, 1)
	dir, _ := joinHub(t, hub.invitation("north"), "--mqtt")
	writeFile(t, hub.shared(), strings.Replace(contentOf(hub.shared()), `"commands.north.>"]`, `"commands.north.>", "commands.all.>", "commands.eu.*"]`, 1))
	expect(t, "invite north --dir "+hub.dir, 0)
	writeFile(t, filepath.Join(dir, "hub.toml"), contentOf(hub.invitation("north")))
	shared := filepath.Join(dir, site.SharedFile)
	before, named := contentOf(shared), regexp.MustCompile(noteOnDevices+`.* on (".*");`)
	for subjects, want := range map[string]string{
		"commands.north.>": `"commands.all.> commands.eu.*"`,
		"commands.north.* commands.all.> commands.*.*": `"commands.north.>"`,
		"commands.*.>": "",
		"":             "",
	} {
		writeFile(t, shared, strings.Replace(before, `= "commands.north.>" }`, fmt.Sprintf("= %q }", subjects), 1))
		expect(t, "prepare --dir "+dir, 0, "is valid")
		got := ""
		if match := named.FindStringSubmatch(outputOf("check -c " + filepath.Join(dir, "n1", site.ConfigFile))()); match != nil {
			got = match[1]
		}
		equal(t, "the subjects that check names for "+subjects, got, want)
	}
}

func TestCheckNamesTheCollectedSubjectsThatAHubsDevicesDoNotGet(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "hub")
	expect(t, "init --secure --mqtt --dir "+dir+" n1=127.0.0.1", 0)
	shared := filepath.Join(dir, site.SharedFile)
	writeFile(t, shared, contentOf(shared)+"[[stream]]\nname = 'ALL'\nmax_bytes = '1MB'\nmetadata = { 'holdfast.mqtt_subjects' = 'readings.>' }\n")
	expect(t, "invite north --collect READINGS:ALL:readings.north.>,alarms.> --dir "+dir, 0)
	expect(t, "invite south --collect READINGS:ALL:readings.south.>,alarms.> --dir "+dir, 0)
	expect(t, "check -c "+filepath.Join(dir, "n1", site.ConfigFile), 0, `"ALL" receives on "alarms.>";`)
}
