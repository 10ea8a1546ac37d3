package simulation

import (
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/member"
)

func TestASourceFeedsNeitherHistoryNorExpiredMessagesWhateverTheClocksSay(t *testing.T) {
	const year = 365 * 24 * 3600 * second
	eachSeed(t, func(t *testing.T, seed uint64) {
		s := &sites{t: t, hasDevices: true, down: true}
		s.site = s.newCluster(2*seed, 1, []member.Definition{declared("READINGS", "", `{"name":"READINGS","subjects":["readings"]}`)})
		s.hub = s.newCluster(2*seed+1, 1, nil)
		s.site.far, s.hub.far = s.hub, s.site
		s.site.hosts[0].skew = []int64{-year, year}[seed%2]
		panel := s.hub.addDevice(&device{id: "panel", version: packet.V5, persistent: true, filter: packet.Filter{Filter: "#", QoS: 2}})
		s.pass(5 * second)
		publish := func(payload, expirySeconds string) {
			header := "NATS/1.0\r\nMqtt-Message-Expiry: " + expirySeconds + "\r\n\r\n"
			s.site.nats.send(s.site.client, "readings", "", []byte(header), []byte(payload))
			s.pass(second)
		}
		publish("history", "3600")

		config := &server.StreamConfig{Name: "ALL", Storage: server.FileStorage, Metadata: map[string]string{"holdfast.mqtt_subjects": "readings"}}
		config.Mirror = &server.StreamSource{Name: "READINGS", External: &server.ExternalStream{ApiPrefix: "$JS.site.API"}}
		if seed > 2 {
			config.Sources, config.Mirror = []*server.StreamSource{config.Mirror}, nil
		}
		call(s.hub.client, "STREAM.CREATE.ALL", config, func(*server.JSApiStreamCreateResponse, bool) {})
		s.pass(second)
		publish("expired", "10")
		publish("waited", "3600")
		s.hub.reboot(20 * second)
		s.setDown(false)
		s.pass(40 * second)

		s.site.hosts[0].skew = 0
		s.pass(60 * second)
		publish("fresh", "10")
		s.pass(5 * second)
		s.setDown(true) // too briefly for the consumer to end
		publish("late", "2")
		s.pass(3 * second)
		s.setDown(false)
		s.pass(20 * second)
		if got := panel.payloads(); !slices.Equal(got, []string{"waited", "fresh"}) {
			t.Errorf("the panel has %q", got)
		}
	})
}

func TestASourceDoesNotFeedAClusterItsOwnMessages(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	s := &sites{t: t, hasDevices: true}
	s.site = s.newCluster(2, 1, []member.Definition{declared("READINGS", "", `{"name":"READINGS","subjects":["readings.site"]}`)})
	s.hub = s.newCluster(3, 1, nil)
	s.site.far, s.hub.far = s.hub, s.site
	panel := s.site.addDevice(&device{id: "panel", version: packet.V5, persistent: true, filter: packet.Filter{Filter: "#", QoS: 2}})
	s.pass(5 * second)
	create := func(at *cluster, config *server.StreamConfig, origin, domain string) {
		config.Storage = server.FileStorage
		config.Sources = []*server.StreamSource{{Name: origin, External: &server.ExternalStream{ApiPrefix: "$JS." + domain + ".API"}}}
		call(at.client, "STREAM.CREATE."+config.Name, config, func(*server.JSApiStreamCreateResponse, bool) {})
		s.pass(5 * second)
	}
	create(s.hub, &server.StreamConfig{Name: "ALL", Subjects: []string{"readings.hub"}}, "READINGS", "site")
	create(s.site, &server.StreamConfig{Name: "BACK", Metadata: map[string]string{"holdfast.mqtt_subjects": "readings.>"}}, "ALL", "hub")

	panel.publish("readings/site", "own", 2, false)
	s.pass(2 * second)
	s.hub.nats.send(s.hub.client, "readings.hub", "", nil, []byte("foreign"))
	s.pass(2 * second)
	copied := s.site.leader().member.Machine().Account("").Stream("BACK").LastSeq()
	if got := panel.payloads(); copied != 2 || !slices.Equal(got, []string{"own", "foreign"}) {
		t.Errorf("the source has copied %d messages, and the panel has %q", copied, got)
	}
}
