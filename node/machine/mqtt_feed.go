package machine

import (
	"strings"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/mqtt"
	"holdfast/node/machine/internal/sources"
)

// A stream with the metadata mqttlog.FeedKey gives MQTT clients the messages that it copies. The leader puts an mqttlog.Publish
// directly behind each of them, which takes effect only if the stream has stored the message. So the source's position and the
// queues advance in one commit, and a session gets each message once.

// followFeeds ends an entry that may have changed the configurations of streams.
func (m *Machine) followFeeds() {
	if m.Level() < feature.FeedingCopies {
		return
	}
	for i := range m.out.Events {
		if e := &m.out.Events[i]; (e.Kind == EventStreamCreated || e.Kind == EventStreamUpdated) && !e.Stream.deleted {
			e.Stream.followFeed()
		}
	}
}

// beginFeeds follows the finalization that gives the metadata its effect.
func (m *Machine) beginFeeds() {
	m.mqtt.At(m.applied, m.timestamp, new([]MQTTEvent))
	for _, s := range m.Streams() {
		s.followFeed()
	}
}

func (s *Stream) followFeed() {
	hasOrigins := s.config.Mirror != nil || len(s.config.Sources) > 0
	if !hasOrigins || s.config.Metadata[mqttlog.FeedKey] == "" {
		s.machine.mqtt.EndFeed(s.incarnation)
		return
	}
	hasCopied := map[string]bool{}
	if s.config.Mirror != nil {
		hasCopied[""] = false
	}
	for _, source := range s.config.Sources {
		if source != nil {
			position, _ := s.Taken(sources.Name(source))
			hasCopied[sources.Name(source)] = position > 0
		}
	}
	s.machine.mqtt.SetFeed(s.incarnation, hasCopied)
}

// FedSubjects returns the filters of the subjects on which sources and mirrors feed the account's MQTT clients.
func (a *Account) FedSubjects() (filters []string) {
	for _, inc := range a.machine.mqtt.FeedingStreams() {
		if s := a.machine.byID[inc]; s.account == a {
			filters = append(filters, strings.Fields(s.config.Metadata[mqttlog.FeedKey])...)
		}
	}
	return filters
}

// FeedsFrom reports whether the source with that SourceName, or the mirror for "", feeds MQTT clients. The messages that its
// origin has had before the log's time historyEnd are left out. That time is 0 once the source has passed them.
func (s *Stream) FeedsFrom(source string) (historyEnd int64, feeds bool) {
	return s.machine.mqtt.HistoryEnd(s.incarnation, source)
}

// beginFedPublish decides a publish with the flag mqttlog.Fed. It concludes one without copies.
func (m *Machine) beginFedPublish(r *mqtt.Registry) {
	if r == nil || m.slot == 0 {
		return
	}
	d, taken := &m.device, &m.out.Slots[m.slot-1]
	s := taken.Stream
	if s == nil || s.deleted || taken.Err != nil || taken.Duplicate || taken.Seq == 0 {
		return
	}
	d.event.Outcome = mqttlog.Done
	if d.command.Has(mqttlog.EndsHistory) {
		m.mqtt.EndHistory(s.incarnation, d.command.ClientID)
	}
	isHeld := d.command.Has(mqttlog.Held) && m.ShiftsMirrors()
	if isHeld {
		r.CountHeld(s.Name())
	}
	stored, exists := s.Message(taken.Seq)
	if d.copies != 0 || !exists || isHeld {
		return
	}
	const onlyAbsent = false
	subject := []byte(s.SubjectOf(taken.Seq))
	r.Offer(subject, d.command.QoS, onlyAbsent, mqtt.Place{Stream: s.incarnation, Seq: taken.Seq}, stored.Location)
	d.event.Location = stored.Location
	r.Conclude(&d.command, d.event, subject, nil)
}
