package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/sites/fleet"
	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// invitedFleet is the hub of the manual with three members. North was made from its invitation. South has three
// members, and had readings before it joined. East is invited, and never connects.
type invitedFleet struct {
	hub, north, south        *secureSite
	office, atNorth, atSouth client // each with all rights in its cluster
}

// messagesOf returns the messages of a stream as SUBJECT=TEXT, sorted, or an error.
func messagesOf(t *testing.T, js jetstream.JetStream, name string) func() string {
	return func() string {
		stream, err := js.Stream(t.Context(), name)
		if err != nil {
			return err.Error()
		}
		var all []string
		state := stream.CachedInfo().State
		for seq := max(state.FirstSeq, 1); seq <= state.LastSeq; seq++ {
			m, err := stream.GetMsg(t.Context(), seq)
			if errors.Is(err, jetstream.ErrMsgNotFound) {
				continue
			}
			if err != nil {
				return err.Error()
			}
			all = append(all, m.Subject+"="+string(m.Data)+strings.Join(append([]string{""}, m.Header.Values("Holdfast-Site")...), "@"))
		}
		slices.Sort(all)
		return fmt.Sprint(all)
	}
}

// status returns that of every member.
func (s *secureSite) status() (text string) {
	for _, n := range s.nodes {
		text += n.Status().String()
	}
	return text
}

// restart stops all members, and starts them again.
func (s *secureSite) restart(streams ...string) {
	for _, n := range s.nodes {
		n.Kill()
	}
	s.nodes = nil
	s.start(streams...)
}

// fleetLine returns the command line that lists the sites of a hub.
func fleetLine(hubDir string) string { return "fleet --wait 1ms --dir " + hubDir }

func TestInvitedSites(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f := &invitedFleet{hub: newHub(t, 3), south: newSecureSite(t, 3)}
	f.hub.append(f.hub.shared(), "\n[[object_store]]\nname = 'firmware'\n[[bucket]]\nname = 'secrets'\n")
	expect(t, "invite east --dir "+f.hub.dir, 0)
	f.hub.start("ALL", "COMMANDS/to-north")
	f.office = f.hub.connect("admin")
	f.north = newSecureSite(t, 1, "--hub", f.hub.invitation("north"))
	f.north.start("READINGS", "COMMANDS", "KV_settings")
	f.atNorth = f.north.connect("admin")
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"a new site copies both ways", f.testNewSite},
		{"an existing site joins with its earlier readings", f.testExistingSite},
		{"the fleet lists a site that never reported", f.testFleet},
		{"the hub manages a site", f.testManaging},
		{"the hub backs up, restores and reads a site's stream", f.testLargeOperations},
		{"printed definitions leave out the sites", f.testPrinting},
		{"a site sees nothing of another", f.testReading},
		{"a site makes no other request", f.testRequests},
		{"a site writes nothing but what is collected", f.testWriting},
		{"the fleet takes no response for a report", f.testLiveReports},
		{"a reload applies an edit and a new password", f.testEditing},
		{"a site sends no subject outside its filter", f.testFilter},
		{"a bucket drops a key that went while the site was away", f.testDeletes},
		{"a wiped site gets everything again", f.testWipe},
		{"a site waits at its daily limit", f.testDailyLimit},
		{"a site is thrown out", f.testThrowingOut},
		{"the hub's administrators reach ssh through a tunnel", f.testTunnel},
	} {
		if !t.Run(step.name, step.run) {
			t.Fatalf("hub: %q\nnorth: %q\nsouth: %q", f.hub.logged(), f.north.logged(), f.south.logged())
		}
	}
}

// logged returns the warnings and errors of all members.
func (s *secureSite) logged() (warnings []string) {
	for _, log := range s.logs {
		for line := range strings.Lines(log.String()) {
			if !strings.Contains(line, " level=INFO ") {
				warnings = append(warnings, line)
			}
		}
	}
	return warnings
}

func (f *invitedFleet) testNewSite(t *testing.T) {
	f.north.connect("app").store("readings.north.t", "1")
	f.office.store("commands.south.x", "south-1")
	f.office.store("commands.north.x", "1")
	sure(sure(f.office.js.KeyValue(t.Context(), "settings")).PutString(t.Context(), "mode", "eco"))
	awaitText(t, messagesOf(t, f.office.js, "ALL"), "[readings.north.t=1@north]")
	awaitText(t, messagesOf(t, f.atNorth.js, "COMMANDS"), "[commands.north.x=1]")
	awaitText(t, messagesOf(t, f.atNorth.js, "KV_settings"), "[$KV.settings.mode=eco]")
	settings := sure(f.north.connect("app").js.KeyValue(t.Context(), "settings"))
	equal(t, "the value at the site", string(sure(settings.Get(t.Context(), "mode")).Value()), "eco")
	commands, bucket := f.atNorth.config(t, "COMMANDS"), f.atNorth.config(t, "KV_settings")
	equal(t, "the mirror's max_age", commands.MaxAge, 7*24*time.Hour)
	equal(t, "the stream follows deletes", commands.Metadata["holdfast.follow_deletes"], "")
	equal(t, "the bucket follows deletes", bucket.Metadata["holdfast.follow_deletes"], "true")
	if log := fmt.Sprint(f.north.logged()); strings.Contains(log, "will not be verified") {
		t.Errorf("the site's log misleads: %s", log)
	}
}

func (c client) config(t *testing.T, stream string) jetstream.StreamConfig {
	return sure(c.js.Stream(t.Context(), stream)).CachedInfo().Config
}

func (f *invitedFleet) testExistingSite(t *testing.T) {
	f.south.start()
	early := f.south.connect("admin")
	sure(early.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "READINGS", Subjects: []string{"readings.>"}}))
	early.store("readings.south.t", "south-early")
	// A plain source would skip that reading, because ALL has dropped a message and has a later one.
	f.atNorth.store("readings.north.t", "2")
	awaitText(t, messagesOf(t, f.office.js, "ALL"), "t=2")
	f.must(t, sure(f.office.js.Stream(t.Context(), "ALL")).DeleteMsg(t.Context(), 1))
	sure(sure(f.office.js.ObjectStore(t.Context(), "firmware")).PutString(t.Context(), "image", "south-image"))

	expect(t, "invite south --collect READINGS:ALL --receive COMMANDS:commands.south.>,commands.all --object-store firmware --dir "+f.hub.dir, 0, "any subject")
	f.hub.reload()
	writeFile(t, filepath.Join(f.south.dir, "south.toml"), contentOf(f.hub.invitation("south")))
	writeFile(t, f.south.shared(), "include = [\"south.toml\"]\n"+contentOf(f.south.shared())+"[[stream]]\nname = 'COMMANDS'\nmax_msgs = 99\n")
	expect(t, "prepare --dir "+f.south.dir, 0)
	f.south.reload()
	awaitText(t, f.south.status, "need a restart")
	f.south.restart("COMMANDS", "OBJ_firmware")
	f.atSouth = f.south.connect("admin")
	forged := nats.Header{"Holdfast-Site": {"north"}, "holdfast-site": {"north"}, "Kept": {"yes"}}
	sure(f.atSouth.js.PublishMsg(t.Context(), &nats.Msg{Subject: "readings.south.t", Header: forged, Data: []byte("south-late")}))
	awaitText(t, messagesOf(t, f.office.js, "ALL"), "[readings.north.t=2@north readings.south.t=south-early@south readings.south.t=south-late@south]")
	header := sure(sure(f.office.js.Stream(t.Context(), "ALL")).GetLastMsgForSubject(t.Context(), "readings.south.t")).Header
	equal(t, "the site's own headers", header.Get("Kept")+header.Get("holdfast-site"), "yes")
	awaitText(t, messagesOf(t, f.atSouth.js, "COMMANDS"), "[commands.south.x=south-1]")
	equal(t, "the site's own limit", f.atSouth.config(t, "COMMANDS").MaxMsgs, 99)
	awaitText(t, messagesOf(t, f.atSouth.js, "OBJ_firmware"), ".M.")
	equal(t, "the object", sure(sure(f.atSouth.js.ObjectStore(t.Context(), "firmware")).GetString(t.Context(), "image")), "south-image")
	equal(t, "the object store follows deletes", f.atSouth.config(t, "OBJ_firmware").Metadata["holdfast.follow_deletes"], "true")
	awaitText(t, f.hub.status, "!restart", "!definition")
	if log := fmt.Sprint(f.hub.logged()); strings.Contains(log, "Violation") {
		t.Errorf("a site has needed another permission: %s", log)
	}
}

func (f *invitedFleet) must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func (f *invitedFleet) testFleet(t *testing.T) {
	awaitText(t, outputOf(fleetLine(f.hub.dir)), "3 sites: 1 silent", "east   SILENT   never", "invited, but has never reported", "1 of 1", "3 of 3")
	expect(t, fleetLine(f.hub.dir)+" --json", 0, `"never_reported": true`)
	expect(t, fleetLine(f.hub.dir)+" --create-stream", 0, "already")
	awaitText(t, messagesOf(t, f.office.js, fleet.StreamName), `"rare":true`) // from a follower of south
}

func (f *invitedFleet) testManaging(t *testing.T) {
	for _, name := range []string{"north", "south"} {
		manager := f.hub.connect("admin", nats.CustomInboxPrefix(sitelink.InboxPrefix(name)))
		wait.For(t, generous, "the site responds", func() error { // the inbox takes a moment to reach the site
			_, err := manager.Request("$JS."+name+".API.STREAM.INFO.READINGS", nil, time.Second)
			return err
		})
	}
}

func (f *invitedFleet) testPrinting(t *testing.T) {
	for _, s := range []*secureSite{f.hub, f.north} {
		awaitText(t, outputOf("definitions -c "+s.config(1)), "COMMANDS", "!to-north", "!from-north", "!holdfast.collect", "!holdfast.invited")
		expect(t, "definitions --diff -c "+s.config(1), 0, "would change nothing")
	}
}

// roundTrip returns once the hub's leader has handled what north's client has sent before. It uses the one request
// that north may make freely, which lists a bucket that it receives.
func (f *invitedFleet) roundTrip(t *testing.T) {
	inbox := sure(f.atNorth.SubscribeSync("$JSC.R.north." + strings.TrimPrefix(nats.NewInbox(), nats.InboxPrefix)))
	wait.For(t, generous, "the hub responds", func() error {
		f.must(t, f.atNorth.PublishRequest("$JS.hub.API.STREAM.INFO.KV_settings", inbox.Subject, []byte(`{"subjects_filter":">","offset":0}`)))
		m, err := inbox.NextMsg(time.Second)
		if err == nil && !strings.Contains(string(m.Data), `"$KV.settings.mode":1`) {
			return fmt.Errorf("the response is %s", m.Data)
		}
		return err
	})
}

// listen subscribes to subjects, and returns a function that ends that and returns all that has arrived.
func listen(c client, subjects ...string) func() string {
	arrived := make(chan *nats.Msg, 10_000)
	var all []*nats.Subscription
	for _, subject := range subjects {
		all = append(all, sure(c.ChanSubscribe(subject, arrived)))
	}
	_ = c.FlushTimeout(generous) // a failure shows as a missing message
	return func() (text string) {
		_ = c.FlushTimeout(generous)
		for _, sub := range all {
			_ = sub.Unsubscribe()
		}
		for len(arrived) > 0 {
			m := <-arrived
			text += fmt.Sprintf("%s %s %s\n", m.Subject, m.Reply, m.Data)
		}
		return text
	}
}

func (f *invitedFleet) testReading(t *testing.T) {
	heard := listen(f.atNorth, ">", "$JS.M.>", "$JS.M.south.COMMANDS", "$JS.S.>", "$JSC.R.>", "$JS.south.API.>", "commands.>", "readings.>", "holdfast.fleet.>", "$KV.>")
	f.roundTrip(t)
	f.office.store("commands.south.x", "south-2")
	f.atSouth.store("readings.south.t", "south-3")
	sure(sure(f.office.js.KeyValue(t.Context(), "secrets")).PutString(t.Context(), "key", "south-key"))
	inbox := sure(f.atSouth.SubscribeSync("$JSC.R.south.test"))
	wait.For(t, generous, "south gets a response", func() error {
		f.must(t, f.atSouth.PublishRequest("$JS.hub.API.STREAM.INFO.OBJ_firmware", inbox.Subject, nil))
		_, err := inbox.NextMsg(time.Second)
		return err
	})
	awaitText(t, messagesOf(t, f.atSouth.js, "COMMANDS"), "south-2")
	awaitText(t, messagesOf(t, f.office.js, "ALL"), "south-3")
	f.office.store("commands.north.x", "2")
	awaitText(t, messagesOf(t, f.atNorth.js, "COMMANDS"), "[commands.north.x=1 commands.north.x=2]")
	if text := heard(); strings.Contains(text, "south") || !strings.Contains(text, "commands.north.x") {
		t.Errorf("north has heard:\n%s", text)
	}
}

func (f *invitedFleet) testRequests(t *testing.T) {
	consumers := func() (all []string) {
		for info := range sure(f.office.js.Stream(t.Context(), "COMMANDS")).ListConsumers(t.Context()).Info() {
			all = append(all, fmt.Sprint(info.Name, info.Config.FilterSubject, info.Config.FilterSubjects, info.Config.DeliverSubject))
		}
		return slices.Sorted(slices.Values(all))
	}
	before, heard := consumers(), listen(f.atNorth, "$JSC.R.north.asked")
	create := func(name, filter, deliverSubject string) string {
		return fmt.Sprintf(`{"stream_name":"COMMANDS","config":{"name":%q,"durable_name":%[1]q,"filter_subject":%q,"deliver_subject":%q,`+
			`"ack_policy":"flow_control","flow_control":true,"idle_heartbeat":60000000000}}`, name, filter, deliverSubject)
	}
	for _, request := range [][2]string{
		{"CONSUMER.CREATE.COMMANDS.to-north", create("to-north", "commands.>", "$JS.M.north.COMMANDS")},
		{"CONSUMER.DURABLE.CREATE.COMMANDS.to-north", create("to-north", "commands.north.>", "commands.south.x")},
		{"CONSUMER.CREATE.COMMANDS.other.commands.south.x", create("other", "commands.south.x", "$JS.M.north.COMMANDS")},
		{"CONSUMER.CREATE.COMMANDS", `{"stream_name":"COMMANDS","config":{"deliver_subject":"$JSC.R.north.asked"}}`},
		{"CONSUMER.RESET.COMMANDS.to-south", `{"seq":1}`}, {"CONSUMER.DELETE.COMMANDS.to-south", ""}, {"CONSUMER.INFO.COMMANDS.to-south", ""},
		{"STREAM.MSG.GET.COMMANDS", `{"seq":1}`}, {"DIRECT.GET.KV_secrets", `{"seq":1}`}, {"STREAM.INFO.COMMANDS", `{"subjects_filter":">"}`},
		{"STREAM.INFO.KV_secrets", ""}, {"STREAM.INFO.OBJ_firmware", ""}, {"STREAM.NAMES", ""}, {"STREAM.PURGE.KV_settings", ""}, {"INFO", ""},
	} {
		for _, api := range []string{"$JS.hub.API.", "$JS.south.API."} {
			f.must(t, f.atNorth.PublishRequest(api+request[0], "$JSC.R.north.asked", []byte(request[1])))
		}
	}
	f.roundTrip(t)
	if text := heard(); strings.Contains(text, "{") || strings.Contains(text, "south") { // "no responders" has no payload
		t.Errorf("north has got responses:\n%s", text)
	}
	equal(t, "the consumers", fmt.Sprint(consumers()), fmt.Sprint(before))
	if _, err := f.hub.dial("admin", nats.UserInfo(sitelink.Login("north"), invitedPassword(f.hub.invitation("north")))); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("the site's login on the client port: %v", err)
	}
}

func invitedPassword(invitation string) string {
	return regexp.MustCompile(`password = "(.*)"`).FindStringSubmatch(contentOf(invitation))[1]
}

func (f *invitedFleet) testWriting(t *testing.T) {
	stored := func() (text string) {
		for _, name := range []string{"ALL", "COMMANDS", "KV_settings", "KV_secrets"} {
			text += messagesOf(t, f.office.js, name)()
		}
		return text
	}
	before, heard := stored(), listen(f.office, "commands.>", "readings.>", "holdfast.fleet.>", "_INBOX.>", "$JS.M.south.>", "$JSC.R.>")
	report := sitereport.Encode(sitereport.Report{State: sitereport.State{Store: "forged"}})
	subjects := []string{"ALL", "commands.south.x", "commands.north.x", "readings.south.t", "$KV.settings.mode", "$JS.hub.API.$KV.settings.mode", "_INBOX.x",
		"$JS.M.south.COMMANDS", "$JSC.R.south.x", "$JSC.R.hub._.READINGS.from-south.x", "holdfast.fleet.south.n1", "holdfast.fleet.east.n1", "holdfast.fleet.south"}
	for _, subject := range subjects {
		f.must(t, f.atNorth.Publish(subject, report))
	}
	// A consumer's deliveries look like those that the hub expects from south.
	readings := sure(f.atNorth.js.Stream(t.Context(), "READINGS"))
	sure(readings.CreatePushConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "from-south", DeliverSubject: "$JS.S.south.READINGS"}))
	f.roundTrip(t)
	equal(t, "the hub subscribes to south's deliveries at north", sure(sure(readings.PushConsumer(t.Context(), "from-south")).Info(t.Context())).PushBound, false)
	if text := heard(); strings.Contains(text, "forged") {
		t.Errorf("the hub has heard:\n%s", text)
	}
	for _, reply := range subjects { // the hub's own responses are not stored either
		f.must(t, f.atNorth.PublishRequest("$JS.hub.API.STREAM.INFO.KV_settings", reply, nil))
	}
	f.roundTrip(t)
	equal(t, "the hub's streams", stored(), before)
	awaitText(t, outputOf(fleetLine(f.hub.dir)), "3 sites: 1 silent", "never", "3 of 3", "!cannot be read")
}

// An invited site cannot choose such a reply subject, but a client or another leaf node can.
func (f *invitedFleet) testLiveReports(t *testing.T) {
	watcher := sure(fleet.NewHub(f.office.Conn, sitereport.DefaultPrefix, fleet.NewTable(0)))
	f.must(t, watcher.Subscribe())
	// One subscription gets the messages in order, so the report of the hub's client comes after the responses.
	responses := sure(f.office.SubscribeSync("holdfast.fleet.east.n1"))
	f.must(t, f.office.FlushTimeout(generous))
	for _, request := range []string{"$JS.hub.API.STREAM.INFO.KV_settings", "holdfast.fleet.north.n1"} {
		wait.For(t, generous, "the response to "+request+" arrives", func() error {
			f.must(t, f.office.PublishRequest(request, responses.Subject, nil))
			_, err := responses.NextMsg(time.Second)
			return err
		})
	}
	f.must(t, f.office.Publish("holdfast.fleet.last.n1", []byte("?")))
	awaitText(t, func() string { return watcher.View().String() }, "\nlast ", "!east")
	f.must(t, responses.Unsubscribe())
	wait.For(t, generous, "the stream has the last report", func() error { return watcher.Forget(t.Context(), "last") })
}

func (f *invitedFleet) testEditing(t *testing.T) {
	f.hub.replace(f.hub.shared(), `{ object_store = "firmware" }`, `{ bucket = "settings" }`)
	f.hub.replace(f.hub.shared(), `{ stream = "READINGS", into = "ALL" }`, `{ stream = "READINGS", into = "ALL", filter = "readings.south.>" }`)
	expect(t, "invite south --new-password --dir "+f.hub.dir, 0)
	f.hub.reload()
	awaitText(t, f.south.status, "!1 of 1 connected")
	writeFile(t, filepath.Join(f.south.dir, "south.toml"), contentOf(f.hub.invitation("south")))
	f.south.reload()
	awaitText(t, messagesOf(t, f.atSouth.js, "KV_settings"), "mode=eco")
	// Sites do not agree on their IDs, so the hub must not take one's message for a duplicate of another's.
	sure(f.atSouth.js.Publish(t.Context(), "readings.south.u", []byte("south-id"), jetstream.WithMsgID("1")))
	sure(f.atNorth.js.Publish(t.Context(), "readings.north.u", []byte("id"), jetstream.WithMsgID("1")))
	awaitText(t, messagesOf(t, f.office.js, "ALL"), "[readings.north.t=2@north readings.north.u=id@north readings.south.t=south-3@south "+
		"readings.south.t=south-early@south readings.south.t=south-late@south readings.south.u=south-id@south]")
	awaitText(t, f.south.status, "!restart")
}

func (f *invitedFleet) testFilter(t *testing.T) {
	stream := f.atNorth.config(t, "READINGS")
	stream.Subjects = []string{"readings.>"}
	readings := sure(f.atNorth.js.UpdateStream(t.Context(), stream))
	consumer := sure(readings.PushConsumer(t.Context(), "from-north")).CachedInfo().Config
	consumer.FilterSubject = ""
	sure(readings.UpdatePushConsumer(t.Context(), consumer))
	forged := f.atNorth.store("readings.south.t", "forged")
	f.atNorth.store("readings.north.t", "3")
	awaitText(t, f.hub.status, "site north sends the subject", "readings.south.t", "cannot copy")
	f.must(t, readings.DeleteMsg(t.Context(), forged))
	awaitText(t, messagesOf(t, f.office.js, "ALL"), "[readings.north.t=2@north readings.north.t=3@north readings.north.u", "!forged")
}

func (f *invitedFleet) testDeletes(t *testing.T) {
	settings := sure(f.office.js.KeyValue(t.Context(), "settings"))
	sure(settings.PutString(t.Context(), "old", "x"))
	awaitText(t, messagesOf(t, f.atNorth.js, "KV_settings"), "old=x")
	f.north.nodes[0].Kill()
	f.must(t, settings.Delete(t.Context(), "old"), settings.PurgeDeletes(t.Context(), jetstream.DeleteMarkersOlderThan(-1)))
	f.north.restart("KV_settings")
	f.atNorth = f.north.connect("admin")
	awaitText(t, messagesOf(t, f.atNorth.js, "KV_settings"), "[$KV.settings.mode=eco]")
}

func (f *invitedFleet) testWipe(t *testing.T) {
	f.north.nodes[0].Kill()
	f.must(t, os.RemoveAll(filepath.Join(f.north.dir, "n1", "data")))
	f.north.restart("READINGS", "COMMANDS")
	f.atNorth = f.north.connect("admin")
	f.atNorth.store("readings.north.t", "4")
	awaitText(t, messagesOf(t, f.atNorth.js, "COMMANDS"), "[commands.north.x=1 commands.north.x=2]")
	awaitText(t, messagesOf(t, f.atNorth.js, "KV_settings"), "mode=eco")
	awaitText(t, messagesOf(t, f.office.js, "ALL"), "[readings.north.t=2@north readings.north.t=3@north readings.north.t=4@north readings.north.u")
}

func (f *invitedFleet) testDailyLimit(t *testing.T) {
	const table, limit = "name = \"south\"\n", "max_bytes_per_day = 1\n"
	f.hub.replace(f.hub.shared(), table, table+limit)
	f.hub.reload()
	awaitText(t, func() string { return fmt.Sprint(f.office.config(t, "ALL").Metadata) }, sitelink.LimitKey("south"))
	for _, text := range []string{"south-a", "south-b", "south-waits"} { // one may pass today, and one if the day ends
		f.atSouth.store("readings.south.limited", text)
	}
	awaitText(t, f.hub.status, "site south has reached its max_bytes_per_day", "raise the limit in its [[site]] table")
	awaitText(t, outputOf(fleetLine(f.hub.dir)), "site south has reached its max_bytes_per_day")
	awaitText(t, messagesOf(t, f.office.js, "ALL"), "!south-waits")
	awaitText(t, outputOf("definitions -c "+f.hub.config(1)), "ALL", "!holdfast.daily", "!holdfast.limited")
	const raised = "max_bytes_per_day = 1000000\n"
	f.hub.replace(f.hub.shared(), limit, raised)
	f.hub.reload()
	awaitText(t, messagesOf(t, f.office.js, "ALL"), "=south-a@south readings.south.limited=south-b@south readings.south.limited=south-waits@south")
	awaitText(t, outputOf(fleetLine(f.hub.dir)), "south", "!max_bytes_per_day")
	awaitText(t, f.hub.status, "free space", "!max_bytes_per_day")
	f.hub.replace(f.hub.shared(), raised, "")
	f.hub.reload()
	awaitText(t, func() string { return fmt.Sprint(f.office.config(t, "ALL").Metadata) }, "!"+sitelink.LimitKey("south"))
}

func (f *invitedFleet) testThrowingOut(t *testing.T) {
	awaitText(t, f.north.status, "1 of 1 connected")
	f.hub.replace(f.hub.shared(), regexp.MustCompile(`\[\[site]]\nname = "north"\n(.+\n)+`).FindString(contentOf(f.hub.shared())), "")
	f.hub.reload()
	awaitText(t, f.north.status, "0 of 1 connected")
	awaitText(t, func() string { return fmt.Sprint(f.north.logged()) }, "Authorization Violation")
	f.atNorth.store("readings.north.t", "stolen")
	f.atSouth.store("readings.south.t", "south-last")
	awaitText(t, messagesOf(t, f.office.js, "ALL"), "readings.north.t=4@north", "south-last", "!stolen")
	wait.Until(t, generous, "north is no source", func() bool { return len(f.office.config(t, "ALL").Sources) == 1 })
	f.must(t, f.office.js.DeleteConsumer(t.Context(), "COMMANDS", "to-north"))
	awaitText(t, func() string { return f.office.config(t, sitelink.ReportStreamName).Metadata[sitelink.InvitedKey] }, "!north")
	expect(t, fleetLine(f.hub.dir)+" --forget north", 0, "Forgot")
	awaitText(t, outputOf(fleetLine(f.hub.dir)), "2 sites", "!north")
	awaitText(t, f.hub.status, "!restart", "!drift")
}
