package wire

import (
	"cmp"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/machine"
)

// ReceiverName returns the name and the domain of the stream that a consumer feeds, or else the consumer's name.
func ReceiverName(config *server.ConsumerConfig) string {
	for _, prefix := range []string{"_nats.src.", "_nats.mirror."} {
		stream := config.Metadata[prefix+"stream"]
		if domain := cmp.Or(config.Metadata[prefix+"domain"], config.Metadata[prefix+"Domain"]); stream != "" && domain != "" {
			return stream + " in domain " + domain
		} else if stream != "" {
			return stream
		}
	}
	return config.Name
}

// RemovedUpTo returns the sequence up to which a stream has removed all messages. It returns 0 if that says
// nothing about a loss: later messages replace earlier ones, or the stream never had some sequences.
func RemovedUpTo(s *machine.Stream) uint64 {
	config := s.Config()
	skips := config.Mirror != nil && (config.Mirror.FilterSubject != "" || len(config.Mirror.SubjectTransforms) > 0)
	if config.MaxMsgsPer > 0 || config.AllowRollup || skips {
		return 0
	}
	return max(s.State().FirstSeq, 1) - 1
}

// FirstWanted returns the first sequence of a stream that a copy wants which has only made contact, or 0 without a contact.
func FirstWanted(s *machine.Stream, c machine.Contact) uint64 {
	if c.Identity == s.Identity() {
		return c.Next
	}
	shared, _ := s.FormerIdentity(c.Identity)
	return min(c.Next, shared+1)
}

// CountBefore returns how many messages of a stream pass the filters, and lie before a sequence.
func CountBefore(s *machine.Stream, seq uint64, filters []string) uint64 {
	return s.Pending(1, filters...) - s.Pending(seq, filters...)
}

// CoversStream reports whether filters cover every message that a stream can have.
func CoversStream(filters []string, s *machine.Stream) bool {
	if len(filters) == 0 {
		return true
	}
	stream := s.Config()
	subjects := stream.Subjects
	if stream.Mirror != nil || len(stream.Sources) > 0 || stream.SubjectTransform != nil {
		subjects = []string{">"}
	}
	return !slices.ContainsFunc(subjects, func(subject string) bool {
		return !slices.ContainsFunc(filters, func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) })
	})
}

// Lost is what a consumer that feeds a copy has lost against everybody's will. The copy may still have such a message,
// because its ack was in flight, or because an earlier consumer has delivered it. Only the copy's position tells.
type Lost struct {
	ranges      [][2]uint64 // each begins and ends with a lost message
	Undelivered uint64      // how many of the messages were never delivered
	Last        uint64      // the highest sequence, or 0
	Began       int64       // the timestamp of the first loss; it changes when the counts start again
}

// LostBy returns the losses of a consumer. A key of a bucket is meant to expire, and is no loss.
func LostBy(c *machine.Consumer) (lost Lost) {
	if sitelink.IsBucket(c.Stream().Name()) {
		return lost
	}
	// An outage may outlast the day for which the status shows a loss. At the timestamp 0, no loss has ended by its age.
	for _, loss := range c.Losses(0) {
		if loss.Cause.Intended() {
			continue
		}
		lost.Began = min(cmp.Or(lost.Began, loss.Began), loss.Began)
		lost.Undelivered += loss.Count - loss.Delivered
		for _, r := range loss.Ranges {
			lost.ranges, lost.Last = append(lost.ranges, [2]uint64{r.First, r.Last}), max(lost.Last, r.Last)
		}
	}
	return lost
}

// Between returns the first and the last sequence of the losses that lie between two sequences, or 0 twice. A range
// that reaches beyond both may have none of its messages there, and counts only with spanning set.
func (l Lost) Between(after, before uint64, spanning bool) (first, last uint64) {
	for _, r := range l.ranges {
		from, to := max(r[0], after+1), min(r[1], max(before, 1)-1)
		if from <= to && (spanning || from == r[0] || to == r[1]) {
			first, last = min(cmp.Or(first, from), from), max(last, to)
		}
	}
	return first, last
}

// JoinRanges returns the range that covers two ranges of sequences. An empty range is 0 twice.
func JoinRanges(first, last, from, to uint64) (uint64, uint64) {
	if to == 0 {
		return first, last
	}
	return min(cmp.Or(first, from), from), max(last, to)
}
