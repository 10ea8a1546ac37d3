package readers

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/consumerfilter"
	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/machine"
)

// A client replaces an ordered consumer by one that begins after the last message that it has got. That goes wrong
// in two cases. Without any message it begins at sequence 1, although it may have asked for new messages only. And
// it does not notice that its stream was deleted and created again.
//
// nats.js takes its first position from the response, so ShowStart is enough. nats.go does not. So a push consumer that
// passes over stored messages stays in the log, where it outlives any node and keeps its start. The leader recognizes
// the request that replaces it. Nothing in that request names the predecessor, but the inboxes of one process begin
// alike.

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
	if !consume.KeepsStart(config) {
		return false
	}
	first, filters := firstWanted(s, config, s.LastSeq()+1), consumerfilter.Of(config)
	return first > s.LastSeq()+1 || s.Pending(first, filters...) < s.Pending(1, filters...)
}

// firstWanted returns the sequence at which a consumer that keeps its start begins, given that of the first new message.
func firstWanted(s *machine.Stream, config *server.ConsumerConfig, firstNew uint64) uint64 {
	switch {
	case config.DeliverPolicy == server.DeliverByStartSequence:
		return config.OptStartSeq
	case config.OptStartTime != nil:
		return s.SequenceAt(config.OptStartTime.UnixNano())
	}
	return firstNew
}

// start is where a client has begun to watch some subjects.
type start struct {
	seq     uint64
	filters []string
	used    bool // a message was sent, so the client probably has a position
}

func startOf(c *machine.Consumer) *start {
	s, firstNew, used := c.Stream(), c.LastGiven()+1, c.NextSeq() > 1
	if used {
		firstNew = s.SequenceAt(c.Created().UnixNano())
	}
	return &start{seq: firstWanted(s, c.Config(), firstNew), filters: consumerfilter.Of(c.Config()), used: used}
}

// observeDeletion follows the end of a consumer of the log. A client that replaces a consumer sends both requests at
// once, so the start has to outlast the consumer. That is only done if the cluster has had a fault meanwhile,
// because a client may also stop watching and then really ask for sequence 1.
func (rs *Service) observeDeletion(c *machine.Consumer) {
	switch {
	case rs.node == nil || !isWatcher(c.Config()):
	case rs.streamOf(c.Stream().Incarnation()) == nil:
		l := rs.loseLogged(c)
		if rs.Batcher.Leads() {
			rs.consumers.DismissLost(l.inbox, true)
		}
	case consume.KeepsStart(c.Config()) && c.Created().Before(rs.disturbed):
		rs.loseLogged(c).start = startOf(c)
	}
}

// Restart is what the leader knows of the predecessor of a new consumer. The zero value stands for no predecessor.
type Restart struct {
	// Orphan says that the predecessor has ended with its stream.
	Orphan bool
	// Positioned says that the predecessor was a reader, so that the client has named its own position.
	Positioned bool
	// Blank says that the client may have lost its start. The caller must call FindStart.
	Blank bool

	client     client
	candidates []*machine.Consumer
}

// Recognize looks for the predecessor of a requested consumer. The caller calls it once for a request.
func (rs *Service) Recognize(stream string, config *server.ConsumerConfig, reply []byte) *Restart {
	restart := new(Restart)
	if !isWatcher(config) || config.DeliverPolicy != server.DeliverByStartSequence {
		return restart
	}
	s := rs.Account.Stream(stream)
	restart.client = clientFor(stream, config, reply)
	orphaned := func(l *lostReader) bool { return s == nil || l.stream != s.Incarnation() }
	var found *lostReader // the earliest inbox, because the process's later connections cannot own it
	for i := range rs.lost.list {
		l := &rs.lost.list[i]
		if l.replaced || l.streamName != stream || !l.push || !restart.client.owns(l.inbox) || rs.isBack(l) {
			continue
		}
		expected := orphaned(l) || (l.start == nil && rs.ticks < l.expectedUntil)
		if expected && (found == nil || l.inbox < found.inbox) {
			found = l
		}
	}
	if found != nil {
		found.replaced, restart.Orphan, restart.Positioned = true, orphaned(found), config.OptStartSeq > 1
	}
	restart.Blank = s != nil && config.OptStartSeq == 1
	if restart.Blank {
		restart.candidates = slices.DeleteFunc(s.Consumers(), func(c *machine.Consumer) bool {
			other := c.Config()
			return !consume.KeepsStart(other) || !restart.client.owns(other.DeliverSubject) ||
				!slices.Equal(consumerfilter.Of(other), consumerfilter.Of(config))
		})
	}
	return restart
}

// InDoubt reports whether a consumer may yet turn out to be the predecessor of a Blank restart. Its client seems to
// listen, but that may be stale news from a node that is cut off. The client's request to delete it ends the doubt.
func (rs *Service) InDoubt(restart *Restart) bool {
	return slices.ContainsFunc(restart.candidates, rs.isInUse)
}

func (rs *Service) isInUse(c *machine.Consumer) bool {
	return c.Stream().Consumer(c.Name()) == c && rs.Bus.Interest(c.Config().DeliverSubject)
}

var errSeveralStarts = errors.New("this client has lost several watchers of the same subjects that began at different sequences; create the watcher again")

// FindStart gives the configuration of a Blank restart the start of its predecessor, if there is one. A
// predecessor has the same filters, and its client no longer listens to it. Of several, the latest start counts,
// unless another would have other messages and has delivered none.
func (rs *Service) FindStart(restart *Restart, s *machine.Stream, config *server.ConsumerConfig) *server.ApiError {
	var starts []*start
	for _, c := range restart.candidates {
		if c.Stream() == s && !rs.isInUse(c) {
			starts = append(starts, startOf(c))
		}
	}
	for _, l := range rs.lost.list {
		if l.start != nil && l.stream == s.Incarnation() && restart.client.owns(l.inbox) {
			starts = append(starts, l.start)
		}
	}
	filters := consumerfilter.Of(config)
	starts = slices.DeleteFunc(starts, func(one *start) bool { return !slices.Equal(one.filters, filters) })
	if len(starts) == 0 {
		return nil
	}
	for _, one := range starts {
		config.OptStartSeq = max(config.OptStartSeq, one.seq)
	}
	for _, one := range starts {
		if !one.used && one.seq != config.OptStartSeq && s.Pending(one.seq, filters...) != s.Pending(config.OptStartSeq, filters...) {
			return server.NewJSConsumerCreateError(errSeveralStarts)
		}
	}
	return nil
}
