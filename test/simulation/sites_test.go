package simulation

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream"
	"holdfast/node/member"
	"holdfast/protocol"
)

// sites is two clusters that a leaf connection joins. The stream ALL of the hub sources the stream READINGS of
// the site. Both declare their objects, so these return after a wipe. Each cluster is a world of its own, and
// the two worlds advance together.
type sites struct {
	t          *testing.T
	site, hub  *cluster
	hasDevices bool
	down       bool // the leaf connection
	breaks     int  // how often it has gone down

	published int
	// history has the site's acknowledged messages by sequence. It goes back whenever the site's store does.
	history map[uint64]string
	// saved is the history as of the site's backup, and imaged as of its copied directory.
	saved, imaged map[uint64]string
}

// cluster is one end.
type cluster struct {
	*operated
	sites   *sites
	far     *cluster
	client  *client
	arrival int64 // of the newest message at the other end
	log     []string
	// reported has the messages that the hub lacks, and that a gap in this cluster's status has covered.
	reported map[string]bool
}

// topology says how the hub copies.
type topology struct {
	retention string
	named     bool // the source names a consumer that the site declares
	members   int  // of the site
}

func (k topology) String() string {
	return fmt.Sprintf("%s,named=%v,members=%d", k.retention, k.named, k.members)
}

// newSites takes further fields of the configuration of READINGS, each with a comma before it.
func newSites(t *testing.T, seed uint64, k topology, limits ...string) *sites {
	s := &sites{t: t, history: map[uint64]string{}}
	site := []member.Definition{declared("READINGS", "", `{"name":"READINGS","subjects":["readings","others"],"retention":"`+k.retention+`"`+strings.Join(limits, "")+`}`)}
	source := `"name":"READINGS","external":{"api":"$JS.site.API"}`
	if k.named {
		site = append(site, hubConsumer(""))
		source += `,"consumer":{"name":"hub","deliver_subject":"to.hub"}`
	}
	s.site = s.newCluster(2*seed, k.members, site)
	s.hub = s.newCluster(2*seed+1, 1, []member.Definition{declared("ALL", "", `{"name":"ALL","sources":[{`+source+`}]}`)})
	s.site.far, s.hub.far = s.hub, s.site
	s.pass(5 * second)
	return s
}

// hubConsumer returns the consumer that the source names.
func hubConsumer(filter string) member.Definition {
	return declared("READINGS", "hub",
		`{"durable_name":"hub","deliver_subject":"to.hub","ack_policy":"flow_control","flow_control":true,"idle_heartbeat":60000000000,"filter_subject":"`+filter+`"}`)
}

func (s *sites) newCluster(seed uint64, members int, definitions []member.Definition) *cluster {
	w := calmWorld(s.t, seed, func(p *plan) { p.hosts, p.operated, p.kinds, p.devices = members, true, nil, s.hasDevices })
	c := &cluster{operated: &operated{world: w}, sites: s, client: w.newClient(nil), reported: map[string]bool{}}
	w.nats.leaf, w.applied = c, func(*process, *protocol.Entry) {}
	w.listen = func(_ *host, line string) { c.log = append(c.log, line) }
	for _, h := range w.hosts {
		h.definitions = definitions
	}
	return c
}

// runUntil advances both worlds in steps that are shorter than the line's delay.
func (s *sites) runUntil(limit int64, done func() bool) bool {
	for end := s.site.now + limit; s.site.now < end; {
		next := max(s.site.now, s.hub.now) + 10*millisecond
		s.site.runUntil(next, nil)
		s.hub.runUntil(next, nil)
		if done != nil && done() {
			return true
		}
	}
	return false
}

func (s *sites) pass(duration int64) { s.runUntil(duration, nil) }

func (s *sites) setDown(down bool) {
	if down {
		s.breaks++
	}
	s.down = down
}

// subscriber returns a process of the other cluster that subscribes to a subject, and the subject there.
func (c *cluster) subscriber(subject string) (p *process, there string) {
	there, isAPI := strings.CutPrefix(subject, "$JS.site.API.")
	if !isAPI {
		there, isAPI = strings.CutPrefix(subject, "$JS.hub.API.")
	}
	if isAPI {
		there = "$JS.API." + there
	}
	crosses := isAPI || slices.ContainsFunc([]string{"$JSC.R.", "$JS.S.", "$JS.M.", "$JS.FC.", "to.hub"}, func(prefix string) bool { return strings.HasPrefix(subject, prefix) })
	if c.sites.down || !crosses {
		return nil, ""
	}
	for _, h := range c.far.hosts {
		if p := h.process; p != nil && (p.port.subscriptions[there] || p.port.listens(there)) {
			return p, there
		}
	}
	return nil, ""
}

func (c *cluster) wants(subject string) bool {
	p, _ := c.subscriber(subject)
	return p != nil
}

// carry keeps the order of messages, and loses those in flight when the line or their receiver fails.
func (c *cluster) carry(m outgoing) {
	p, subject := c.subscriber(m.to)
	if p == nil {
		return
	}
	if m.delivered {
		m.reply += "@" + m.subject
	}
	breaks := c.sites.breaks
	message := &jetstream.Message{Subject: []byte(subject), Reply: []byte(m.reply), Header: m.header, Payload: m.payload}
	c.arrival = max(c.arrival+1, c.now+c.between(10*millisecond, 60*millisecond))
	c.far.at(c.arrival, func() {
		switch {
		case c.sites.breaks != breaks:
		case p.port.subscriptions[subject]:
			p.put(mailMessage, func() { p.member.Handle(0, message) })
		case p.port.listens(subject):
			p.put(mailMessage, func() { p.member.HandleLocal(0, message) })
		}
	})
}

// publish has the site store so many messages, one after the other.
func (s *sites) publish(count int) {
	for range count {
		text, stored := s.send()
		if !s.runUntil(5*second, func() bool { return *stored }) {
			s.site.fail("the site does not store %s\n%s", text, s.site.standing())
		}
	}
}

// send publishes the next message, and does not wait for its acknowledgement.
func (s *sites) send() (text string, stored *bool) {
	s.published++
	text, stored = fmt.Sprintf("<%d>", s.published), new(bool)
	r := &request{subject: "readings", payload: []byte(text)}
	r.answer = func(m *outgoing) bool {
		var ack server.JSPubAckResponse
		if m != nil && json.Unmarshal(m.payload, &ack) == nil && ack.Error == nil {
			s.history[ack.Sequence], *stored = text, true
		}
		return true
	}
	s.site.client.ask(r, 5*second)
	return text, stored
}

// restart stops all members, changes their disks, and starts them after a pause. It returns once they serve.
func (c *cluster) restart(pause int64, change func()) {
	for _, h := range c.hosts {
		off(h)
	}
	change()
	c.sites.pass(pause)
	for _, h := range c.hosts {
		h.start()
	}
	serves := func() bool { return c.client.host != nil && c.client.host.process.port.listens(c.ownSubject()) }
	if !c.sites.runUntil(30*second, serves) {
		c.fail("the cluster does not serve again\n%s", c.standing())
	}
}

// ownSubject returns a subject that the cluster subscribes to while it serves.
func (c *cluster) ownSubject() string {
	if c == c.sites.site {
		return "readings"
	}
	return "$JS.API.INFO"
}

func (c *cluster) reboot(pause int64) { c.restart(pause, func() {}) }

// goBack sets the site's history. The hub's disasters leave it as it is.
func (c *cluster) goBack(history map[uint64]string) {
	if c == c.sites.site {
		clear(c.sites.history)
		maps.Copy(c.sites.history, history)
	}
}

func (c *cluster) wipeAll(pause int64) {
	c.restart(pause, func() {
		for _, h := range c.hosts {
			h.wipe()
		}
	})
	c.goBack(nil)
}

func (c *cluster) backUp() {
	if c == c.sites.site {
		c.sites.saved = maps.Clone(c.sites.history)
	}
	c.takeBackup(c.leader().host)
	c.sites.pass(10 * millisecond) // the other world catches up
}

func (c *cluster) restoreBackup(pause int64) {
	c.restart(pause, func() {
		for _, h := range c.hosts {
			h.wipe()
		}
		c.restore(c.hosts[0])
	})
	c.goBack(c.sites.saved)
}

// copyStore is `cp -a` of the directory of a site with one member, and putStoreBack is the way back.
func (s *sites) copyStore() {
	disk := s.site.hosts[0].disk
	s.imaged = maps.Clone(s.history)
	s.site.restart(second, func() { disk.image(s.site.options.Folder + "/copy") })
}

func (s *sites) putStoreBack(pause int64) {
	h := s.site.hosts[0]
	s.site.restart(pause, func() {
		h.left = nil
		h.disk.restore(s.site.options.Folder + "/copy")
		h.disk.image(s.site.options.Folder + "/copy") // for the next time
	})
	s.site.goBack(s.imaged)
}

// texts returns the payloads of a stream.
func (c *cluster) texts(stream string) (texts []string) {
	p := c.leader()
	if p == nil || p.member.Machine().Stream(stream) == nil {
		return nil
	}
	s := p.member.Machine().Stream(stream)
	for seq := range s.LastSeq() {
		if stored, ok := s.Message(seq + 1); ok {
			m, err := c.checks.readMessage(p, stored.Location)
			if err != nil {
				c.fail("read message %d: %v", seq+1, err)
			}
			texts = append(texts, string(m.Payload))
		}
	}
	return texts
}

func (c *cluster) logged(text string) bool {
	return slices.ContainsFunc(c.log, func(line string) bool { return strings.Contains(line, text) })
}
