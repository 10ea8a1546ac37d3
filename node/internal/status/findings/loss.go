package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Loss sums up the messages that a consumer has lost by one cause, as the log has counted them.
type Loss struct {
	Cause string `json:"cause"`
	// Intended is true if a client or an operator has asked for the loss. Such a loss is no finding.
	Intended bool   `json:"intended,omitempty"`
	Messages uint64 `json:"messages"`
	// Delivered is how many of the messages were delivered, but not acknowledged.
	Delivered uint64      `json:"delivered"`
	Sequences []LossRange `json:"sequences"` // at most four ranges, in ascending order
	Since     time.Time   `json:"since"`
	Latest    time.Time   `json:"latest"`
	Index     uint64      `json:"index"` // of the log entry with the latest loss

	// Ago is the time since the latest loss. Inherited says that a limit has removed only undelivered messages
	// that are older than the consumer. ReadOn says that the consumer has delivered a message since the first loss.
	Ago       time.Duration `json:"-"`
	Inherited bool          `json:"-"`
	ReadOn    bool          `json:"-"`
}

// LossRange says that so many lost messages lie between two sequences, both included.
type LossRange struct {
	First    uint64 `json:"first"`
	Last     uint64 `json:"last"`
	Messages uint64 `json:"messages"`
}

func (r LossRange) String() string {
	switch {
	case r.First == r.Last:
		return fmt.Sprint(r.First)
	case r.Messages <= r.Last-r.First:
		return fmt.Sprintf("%d within %d-%d", r.Messages, r.First, r.Last)
	}
	return fmt.Sprintf("%d-%d", r.First, r.Last)
}

// Where names the sequences of the lost messages.
func (l *Loss) Where() string {
	ranges := make([]string, len(l.Sequences))
	for i, r := range l.Sequences {
		ranges[i] = r.String()
	}
	return "sequence " + strings.Join(ranges, ", ")
}

// ConsumerLosses has the losses of one consumer, in the order of their causes.
type ConsumerLosses struct {
	Account  string `json:"account"`
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	Losses   []Loss `json:"losses"`
}

// Title names the consumer in a sentence.
func (l *ConsumerLosses) Title() string {
	return (&Consumer{Account: l.Account, Stream: l.Stream, Name: l.Consumer}).title()
}

// Unintended reports whether nobody has asked for one of the losses.
func Unintended(losses []Loss) bool {
	return slices.ContainsFunc(losses, func(l Loss) bool { return !l.Intended })
}

// notableLosses returns the counted losses that make a finding.
func (c *Consumer) notableLosses(after time.Duration) (notable []Loss) {
	for _, l := range c.Losses {
		switch {
		case l.Intended:
		case l.Inherited && c.beginsToRead(l.Ago, after):
		case c.Reader && !l.ReadOn: // its client has gone
		case c.FeedsCopy && l.Delivered == l.Messages: // a receiver confirms its messages only now and then
		default:
			notable = append(notable, l)
		}
	}
	return notable
}

// beginsToRead reports whether a loss so long ago belongs to the consumer's start. A full ring drops a few of its
// oldest messages between the creation of a consumer and its first delivery. Those are no finding if the consumer
// begins to read.
func (c *Consumer) beginsToRead(ago, after time.Duration) bool {
	reads := c.Deliveries > 0 || c.Age < after
	return c.Age-ago < after && reads
}

// lossFinding returns the finding about the notableLosses of a consumer, of which there is at least one.
func (c *Consumer) lossFinding(losses []Loss) Finding {
	f := c.finding(LostMessages)
	f.Since = slices.MinFunc(losses, func(a, b Loss) int { return a.Since.Compare(b.Since) }).Since.Truncate(time.Second)
	var total uint64
	var causes, remedies []string
	thing := "unread message"
	for _, l := range losses {
		total += l.Messages
		if l.Delivered > 0 {
			thing = "unacknowledged message"
		}
		cause := fmt.Sprintf("to %s (%s)", l.Cause, l.Where())
		if len(losses) > 1 {
			cause = fmt.Sprint(l.Messages, " ", cause)
		}
		causes, remedies = append(causes, cause), append(remedies, c.lossRemedy(l.Cause))
	}
	separator := " "
	if len(losses) > 1 {
		separator = ": "
	}
	f.Cause = c.title() + " has lost " + counted(total, thing) + separator + strings.Join(causes, ", ")
	f.Remedy = strings.Join(slices.Compact(remedies), "; ") + "; this finding ends with `holdfast losses --clear`, or a day after the last loss"
	return f
}

func (c *Consumer) lossRemedy(cause string) string {
	switch cause {
	case "max_deliver":
		return "look for errors in the workers' log, and give the consumer dead letters; a reset delivers the messages that the stream still has"
	case "corruption":
		return "publish the messages again"
	}
	return c.keepUp()
}

// ByConsumer has findings in the order of their account, stream and consumer.
type ByConsumer []Finding

func compareConsumers(a, b Finding) int {
	return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Consumer, b.Consumer))
}

// Of returns the finding about a consumer.
func (all ByConsumer) Of(account, stream, consumer string) (Finding, bool) {
	at, found := slices.BinarySearchFunc(all, Finding{Account: account, Stream: stream, Consumer: consumer}, compareConsumers)
	if !found {
		return Finding{}, false
	}
	return all[at], true
}
