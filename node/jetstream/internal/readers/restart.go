package readers

import (
	"bytes"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/consumerfilter"
	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/machine"
)

// A client replaces an ordered consumer by one that begins after the last message that it has got. It always gets the
// start that it asks for, but it may ask for the wrong one in two cases.
//
// Without any message it asks for sequence 1, although it may have begun with new messages only. nats.js takes its first
// position from the response, so ShowStart is enough. nats.go does not. So a push consumer that passes over stored
// messages stays in the log, where it outlives any node and seldom needs a replacement.
//
// A client also does not notice that its stream was deleted and created again. Its position could skip messages of the new
// stream, so the leader refuses the request. Nothing in that request names the predecessor, but the inboxes of one
// process begin alike.

// clientOf returns the part that the inboxes of one client share, or "" for another kind of subject. The last token of
// an inbox is a NUID, which has a random prefix and a counter.
func clientOf(inbox string) string {
	const nuidSize, counterSize = 22, 10
	if len(inbox)-strings.LastIndexByte(inbox, '.')-1 != nuidSize {
		return ""
	}
	return inbox[:len(inbox)-counterSize]
}

// client is the sender of a request.
type client struct {
	prefix string // see clientOf
	since  string // its inboxes sort after this text
}

// clientFor returns the client of a request for a watcher. A connection draws the inbox for its responses with its first
// request, which for a bucket comes before any watcher. So earlier inboxes belong to the process's other connections.
func clientFor(stream string, config *server.ConsumerConfig, reply []byte) client {
	c := client{prefix: clientOf(config.DeliverSubject)}
	responses := string(reply[:max(bytes.LastIndexByte(reply, '.'), 0)])
	if strings.HasPrefix(stream, "KV_") && clientOf(responses) == c.prefix {
		c.since = responses
	}
	return c
}

func (c client) owns(inbox string) bool { return clientOf(inbox) == c.prefix && inbox > c.since }

// isWatcher reports whether a reader pushes to an inbox whose client can be recognized.
func (r *Reader) isWatcher() bool { return r.push && clientOf(r.inbox) != "" }

// isWatcher is Reader.isWatcher for a configuration.
func isWatcher(config *server.ConsumerConfig) bool {
	return consume.IsOrderedPush(config) && clientOf(config.DeliverSubject) != ""
}

// ShowStart changes the description of an ordered consumer of nats.js that has delivered nothing, so that it names the
// sequence at which the consumer begins.
func ShowStart(info *server.ConsumerInfo) {
	config := info.Config
	ordered := config.Durable == "" && config.AckPolicy == server.AckNone && config.MaxDeliver == 1 && config.Replicas == 1
	relative := slices.Contains([]server.DeliverPolicy{server.DeliverNew, server.DeliverLast, server.DeliverByStartTime}, config.DeliverPolicy)
	if ordered && relative && strings.HasSuffix(config.Name, "_1") && info.Delivered.Consumer == 0 {
		config.DeliverPolicy, config.OptStartSeq, config.OptStartTime = server.DeliverByStartSequence, info.Delivered.Stream+1, nil
	}
}

// passesOver reports whether a new consumer needs the log to keep its start.
func passesOver(s *machine.Stream, config *server.ConsumerConfig) bool {
	first := config.OptStartSeq
	switch config.DeliverPolicy {
	case server.DeliverNew:
		first = s.LastSeq() + 1
	case server.DeliverByStartTime:
		first = s.SequenceAt(config.OptStartTime.UnixNano())
	}
	if first <= 1 || !consume.IsOrderedPush(config) {
		return false
	}
	filters := consumerfilter.Of(config)
	return first > s.LastSeq()+1 || s.Pending(first, filters...) < s.Pending(1, filters...)
}

// observeDeletion tells the client of a consumer of the log that has ended with its stream.
func (rs *Service) observeDeletion(c *machine.Consumer) {
	s := c.Stream()
	if rs.node == nil || !isWatcher(c.Config()) || rs.streamOf(s.Incarnation()) != nil {
		return
	}
	r := &Reader{id: c.Incarnation(), stream: s.Incarnation(), push: true, inbox: c.Config().DeliverSubject}
	rs.loseWithStream(r, s)
}

// Restart is what the leader knows of the predecessor of a new consumer. The zero value stands for no predecessor.
type Restart struct {
	// Orphan says that the predecessor has ended with its stream.
	Orphan bool
	// Positioned says that the predecessor was a reader, so that the client has named its own position.
	Positioned bool
}

// Recognize looks for the predecessor of a requested consumer. The caller calls it once for a request.
func (rs *Service) Recognize(stream string, config *server.ConsumerConfig, reply []byte) *Restart {
	restart := &Restart{}
	if !isWatcher(config) || config.DeliverPolicy != server.DeliverByStartSequence {
		return restart
	}
	s, sender := rs.Account.Stream(stream), clientFor(stream, config, reply)
	var found *lostReader // the earliest inbox, because the process's later connections cannot own it
	for i := range rs.lost.list {
		l := &rs.lost.list[i]
		expected := !l.replaced && l.age < l.expectedUntil && !rs.isBack(l)
		if expected && l.streamName == stream && l.push && sender.owns(l.inbox) && (found == nil || l.inbox < found.inbox) {
			found = l
		}
	}
	if found != nil {
		found.replaced = true
		restart.Orphan, restart.Positioned = s == nil || found.stream != s.Incarnation(), config.OptStartSeq > 1
	}
	return restart
}
