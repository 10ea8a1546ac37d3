package source

import (
	"bytes"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// This file gives MQTT clients the messages that a fetcher copies. node/machine/mqtt_feed.go has the rule.

// fedPublish is the command that follows a copied message, with the content of its copies.
type fedPublish struct {
	command mqttlog.Command
	machine.Message
	exceedsRetained bool // the retained copy is left out, because of the account's limit
}

// awaitsBroker reports whether the fetcher feeds, and the broker has yet to create its streams.
func (f *fetcher) awaitsBroker() bool {
	_, feeds := f.stream.FeedsFrom(f.name)
	return feeds && !f.set.Account.MQTT().IsOpen()
}

// fedPublishOf returns nil unless MQTT clients get a message. It has the subject under which it is stored.
func (f *fetcher) fedPublishOf(m machine.Message, qos byte, o *machine.Origin) *fedPublish {
	historyEnd, feeds := f.stream.FeedsFrom(f.name)
	if !feeds || f.awaitsBroker() {
		return nil
	}
	isHistory := historyEnd != 0 && f.set.Node.Now()-f.ageOf(o.Stamp) < historyEnd
	if isHistory || !f.isForDevices(&m) {
		return nil
	}
	p := &fedPublish{Message: m, command: mqttlog.Command{Kind: mqttlog.Publish, Flags: mqttlog.Fed | mqttlog.Live}}
	c := &p.command
	c.QoS = qos
	if historyEnd != 0 {
		c.Flags |= mqttlog.EndsHistory
		c.ClientID = f.name
	}
	if f.stream.Config().Retention != server.LimitsPolicy {
		c.Flags |= mqttlog.QueueCopy
	}
	if natsmap.IsRetained(m.Header) && !natsmap.IsInbox(string(m.Subject)) {
		c.Flags |= mqttlog.Retain | mqttlog.RetainedCopy | mqttlog.QueueCopy
	}
	lifetime, expires := natsmap.MessageExpiry(m.Header)
	switch waited := f.waitedSeconds(m.Header, o.Stamp); {
	case !expires:
	case waited == 0 || waited < lifetime:
		p.Header = natsmap.WithExpiry(m.Header, lifetime-waited)
		c.Flags |= mqttlog.QueueCopy
	case c.Has(mqttlog.RetainedCopy): // it has replaced the earlier retained message, and then it has expired
		p.Payload = nil
		c.Flags &^= mqttlog.Live | mqttlog.QueueCopy
	default:
		return nil
	}
	if f.isHeld(o) && !c.Has(mqttlog.Retain) { // hold.go says why a retained message passes
		c.Flags |= mqttlog.Held
		c.Flags &^= mqttlog.Live | mqttlog.QueueCopy
	}
	if c.Has(mqttlog.RetainedCopy) {
		content := frontend.Message{Subject: p.Subject, Header: p.Header, Payload: p.Payload}
		p.exceedsRetained = frontend.Retaining(f.set.Machine, f.set.Account.MQTT(), &content).ExceedsLimit()
	}
	if p.exceedsRetained {
		c.Flags &^= mqttlog.RetainedCopy
	}
	return p
}

// qosOf returns the QoS with which MQTT clients get a message that the origin has stored with that header.
func (f *fetcher) qosOf(header []byte) byte {
	if f.site != nil { // it runs Holdfast, which writes the field behind others in some messages
		if qos, fromDevice := natsmap.QoS(header); fromDevice {
			return qos
		}
	}
	return natsmap.StoredQoS(header)
}

// fieldPrefix returns what wire.AppendCollected has put before the names of the system's fields.
func (f *fetcher) fieldPrefix() string {
	if f.site == nil {
		return ""
	}
	return natsheader.CollectedPrefix
}

func (f *fetcher) isForDevices(m *machine.Message) bool {
	isMarker := natsheader.Index(m.Header, f.fieldPrefix()+server.JSMarkerReason) >= 0
	for filter := range strings.FieldsSeq(f.stream.Config().Metadata[mqttlog.FeedKey]) {
		if server.SubjectMatchesFilter(string(m.Subject), filter) {
			return !isMarker && !f.isOwn(m)
		}
	}
	return false
}

// isOwn reports whether a message was published here under the same subject, so that the subscribers have had it.
func (f *fetcher) isOwn(m *machine.Message) bool {
	if natsmap.HasOrigin(m.Header, f.set.Account.MQTT().LogID(), string(m.Subject)) {
		return true
	}
	first := f.set.Account.Match(m.Subject)
	if first == nil {
		return false
	}
	if f.source.External == nil {
		return f.source.Name == first.Name()
	}
	// The origin has had the message from that stream if its header names the stream as a source of this domain.
	own := machine.SourceName(&server.StreamSource{Name: first.Name(), External: &server.ExternalStream{ApiPrefix: "$JS." + f.set.Domain + ".API"}})
	own, _, _ = strings.Cut(own, " ")
	return bytes.HasPrefix(natsheader.Value(m.Header, f.fieldPrefix()+server.JSStreamSource), []byte(own))
}

// size returns the most bytes that the publish adds to a batch. p may be nil.
func (p *fedPublish) size() (bytes int) {
	if p == nil {
		return 0
	}
	bytes = len(p.command.ClientID) + frontend.CommandOverhead
	for _, kind := range [...]mqttlog.Flags{mqttlog.Retain, mqttlog.QueueCopy} {
		if p.command.Has(kind) {
			bytes += len(p.Subject) + len(p.Header) + len(p.Payload) + frontend.CommandOverhead
		}
	}
	return bytes
}

// feed adds a publish directly behind its stored message. p may be nil.
func (f *fetcher) feed(p *fedPublish) {
	if p == nil {
		return
	}
	r, batch, c := f.set.Account.MQTT(), f.set.Batcher.Builder(), &p.command
	f.set.Admission.ChargeDisk(int64(p.size()))
	batch.MQTT(c)
	if c.Has(mqttlog.RetainedCopy) {
		batch.Publish(r.RetainedStream, mqttlog.RetainedSubject(nil, c.QoS, p.Subject), p.Header, p.Payload)
	}
	if c.Has(mqttlog.QueueCopy) {
		batch.Publish(r.QueueStream, p.Subject, p.Header, p.Payload)
	}
	if p.exceedsRetained {
		count := mqttlog.Reported{Cause: mqttlog.RetainedLimit, Detail: "a message of the stream " + f.stream.Name(), Messages: 1}
		batch.MQTT(&mqttlog.Command{Kind: mqttlog.Report, Counts: []mqttlog.Reported{count}})
	}
}
