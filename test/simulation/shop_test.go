package simulation

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/member"
)

// shop is an invited site that receives the stream COMMANDS, a bucket and an object store. A valve there subscribes to the commands.
type shop struct {
	*sites
	valve  *device
	stored int // by the hub
}

const (
	commands = "COMMANDS"
	bucket   = "KV_settings"
	objects  = "OBJ_firmware"
)

// newShop lets prepare change both ends before they start. It may be nil.
func newShop(t *testing.T, seed uint64, members int, prepare func(*sites)) *shop {
	s := &shop{sites: &sites{t: t, hasDevices: true}}
	atSite := []member.Definition{declared("READINGS", "", `{"name":"READINGS","subjects":["readings"]}`)}
	var atHub []member.Definition
	encode := func(config any) string {
		text, _ := json.Marshal(config) // its policies are valid
		return string(text)
	}
	for _, config := range []server.StreamConfig{
		{Name: commands, Subjects: []string{"commands.>"}},
		{Name: bucket, Subjects: []string{"$KV.settings.>"}, MaxMsgsPer: 1 + int64(seed%2), AllowRollup: true},
		{Name: objects, Subjects: []string{"$O.firmware.>"}, AllowRollup: true},
	} {
		link := sitelink.Copy{Direction: sitelink.ToSite, Site: "north", Stream: config.Name}
		if config.Name == commands {
			link.Filter = []string{"commands.valve", "commands.limit"}
		}
		config.Storage = server.FileStorage
		atHub = append(atHub, declared(config.Name, "", encode(config)), declared(config.Name, link.Consumer().Name, encode(link.Consumer())))
		config.Subjects, config.Mirror = nil, link.Source("hub")
		config.Metadata = map[string]string{mqttlog.FeedKey: "commands.>"}
		if link.FollowsDeletes() {
			config.Metadata = map[string]string{"holdfast.follow_deletes": "true"}
		}
		atSite = append(atSite, declared(config.Name, "", encode(config)))
	}
	readings := sitelink.Copy{Direction: sitelink.ToHub, Site: "north", Stream: "READINGS"}
	all := server.StreamConfig{Name: "ALL", Storage: server.FileStorage, Sources: []*server.StreamSource{readings.Source("site")}}
	atSite = append(atSite, declared("READINGS", readings.Consumer().Name, encode(readings.Consumer())))
	atHub = append(atHub, declared(all.Name, "", encode(all)))
	s.site, s.hub = s.newCluster(2*seed, members, atSite), s.newCluster(2*seed+1, members, atHub)
	s.site.far, s.hub.far = s.hub, s.site
	if prepare != nil {
		prepare(s.sites)
	}
	s.valve = s.site.addDevice(&device{id: "valve", version: packet.V5, persistent: true, filter: packet.Filter{Filter: "commands/#", QoS: 2}})
	s.pass(10 * second)
	return s
}

// store has the hub store a message with further header lines. Like any publisher, it repeats a message without a response,
// because a member that is still joining a restored hub drops it.
func (s *shop) store(subject, lines, payload string) {
	s.stored++
	s.hub.store(subject, fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: %d\r\n%s\r\n", s.stored, lines), payload)
}

// read has a shop with one member store a reading. It has no ID, by which the hub would drop a repeat.
func (s *shop) read(text string) { s.site.store("readings", nil, text) }

func (c *cluster) store(subject string, header []byte, payload string) {
	isStored := false
	for range 5 {
		r := &request{subject: subject, header: header, payload: []byte(payload)}
		r.answer = func(m *outgoing) bool {
			var ack server.JSPubAckResponse
			isStored = isStored || (m != nil && json.Unmarshal(m.payload, &ack) == nil && ack.Error == nil)
			return true
		}
		c.client.ask(r, second)
		if c.sites.runUntil(second, func() bool { return isStored }) {
			return
		}
	}
	c.fail("the cluster does not store %s\n%s", payload, c.standing())
}

func (s *shop) command(texts ...string) {
	for _, text := range texts {
		s.store("commands.valve", "", text)
	}
}

// set writes a key of the bucket, and a chunk of the object store.
func (s *shop) set(key, value string) {
	s.store("$KV.settings."+key, "", key+"="+value)
	s.store("$O.firmware.C."+key, "", key+"="+value)
}

// await waits until a function finds no fault, and checks that again after the acks have reached the hub.
func (s *shop) await(fault func() string) {
	s.t.Helper()
	for waited := 0; fault() != "" && waited < 100; waited++ {
		s.pass(second)
	}
	s.pass(3 * second)
	if text := fault(); text != "" {
		s.t.Fatalf("%s\nhub:\n%s\nsite:\n%s", text, lastLines(s.hub.log), lastLines(s.site.log))
	}
}

func differs(what string, got []string, want string) string {
	if strings.Join(got, " ") == want {
		return ""
	}
	return fmt.Sprintf("%s has %q, want %q; ", what, got, want)
}

// want waits for the commands of the mirror and of the valve, each with spaces between them.
func (s *shop) want(stored, delivered string) {
	s.t.Helper()
	s.await(func() string {
		return differs("the mirror", s.site.texts(commands), stored) + differs("the valve", s.valve.payloads(), delivered)
	})
}

// unequalBuckets compares the bucket and the object store with those of the hub. It also finds stalled mirrors and gaps.
func (s *shop) unequalBuckets() (fault string) {
	if s.site.leader() == nil || s.hub.leader() == nil {
		return "an end has no leader"
	}
	for _, name := range []string{bucket, objects} {
		fault += differs(name, s.site.texts(name), strings.Join(s.hub.texts(name), " "))
	}
	for _, state := range s.site.leader().member.Sources() {
		if state.Stalled != "" {
			fault += state.Stream + ": " + state.Stalled + "; "
		}
	}
	if gaps := slices.Concat(s.site.gaps(), s.hub.gaps()); len(gaps) > 0 {
		fault += fmt.Sprint("the gaps are ", gaps)
	}
	return fault
}

// wantCounts checks how many commands the mirror has passed over, and how many it has kept from the devices.
func (s *shop) wantCounts(passedOver, held uint64) {
	s.t.Helper()
	var got [2]uint64
	site := s.site.leader().member
	for _, state := range site.Sources() {
		got[0] += state.PassedOver
	}
	for _, count := range site.Machine().Account("").MQTT().Counts() {
		if count.Cause == mqttlog.BeforeRestore {
			got[1] += count.Messages
		}
	}
	if want := [2]uint64{passedOver, held}; got != want {
		s.t.Errorf("the counts of commands that were passed over and held are %v, want %v", got, want)
	}
}

// beginDrill puts the stores aside, and restores the backup. It returns the function that undoes this.
func (c *cluster) beginDrill() (undo func()) {
	var stores []*medium
	c.restart(second, func() {
		for _, h := range c.hosts {
			stores = append(stores, h.disk)
			h.mountBlank()
		}
		c.restore(c.hosts[0])
	})
	return func() {
		c.restart(second, func() {
			for i, h := range c.hosts {
				h.mountBlank()
				h.disk = stores[i]
			}
		})
	}
}

// eachShop runs a test with one member and with three at each end. The hub has a backup with the command "a".
func eachShop(t *testing.T, test func(*shop)) {
	t.Parallel()
	for seed, members := range []int{1, 3} {
		t.Run(fmt.Sprint(members, " members"), func(t *testing.T) {
			defer reportViolation(t)
			s := newShop(t, uint64(seed), members, nil)
			s.command("a")
			s.set("mode", "eco")
			s.set("light", "on")
			s.want("a", "a")
			s.hub.backUp()
			test(s)
		})
	}
}
