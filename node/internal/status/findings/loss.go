package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/host/shell"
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

	// DeadLetters is how many of the messages were dead letters in the stream that stores them.
	DeadLetters uint64 `json:"dead_letters,omitempty"`

	Ago time.Duration `json:"-"` // since the latest loss

	// Deprecated: Inherited and ReadOn are always false. They stay because the public Status leads to this type.
	Inherited bool `json:"-"`
	ReadOn    bool `json:"-"`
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
		return fmt.Sprintf("%d-%d (%d of them)", r.First, r.Last, r.Messages)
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

// ConsumerLosses has the losses of one consumer, in the order of their causes. Without a Consumer, it has the losses
// that its stream counts itself, or with Refused the messages that the stream has refused. Those have no Sequences.
type ConsumerLosses struct {
	Account  string `json:"account"`
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
	Removed  bool   `json:"removed,omitempty"` // the consumer no longer exists
	Refused  bool   `json:"refused,omitempty"`
	Losses   []Loss `json:"losses"`
}

func (l *ConsumerLosses) owner() *Consumer {
	return &Consumer{Account: l.Account, Stream: l.Stream, Name: l.Consumer, Removed: l.Removed, Losses: l.Losses}
}

// Title begins a sentence that a number of messages completes.
func (l *ConsumerLosses) Title() string {
	if l.Refused {
		return l.owner().title() + " has refused"
	}
	return l.owner().title() + " has lost"
}

// observe raises the finding about an entry of a stream's ledger.
func (l *ConsumerLosses) observe(add report) {
	c := l.owner()
	switch losses := c.notableLosses(); {
	case len(losses) == 0:
	case l.Refused:
		add(c.refusalFinding(losses), 0)
	default:
		add(c.lossFinding(losses), 0)
	}
}

// Unintended reports whether nobody has asked for one of the losses.
func Unintended(losses []Loss) bool {
	return slices.ContainsFunc(losses, func(l Loss) bool { return !l.Intended })
}

// notableLosses returns the counted losses that make a finding. The receiver of a copy confirms its messages only now and
// then, and reports a gap if it lacks a delivered one.
func (c *Consumer) notableLosses() (notable []Loss) {
	for _, l := range c.Losses {
		unconfirmed := c.FeedsCopy && l.Delivered == l.Messages
		if !l.Intended && !unconfirmed {
			notable = append(notable, l)
		}
	}
	return notable
}

func firstOf(losses []Loss) time.Time {
	return slices.MinFunc(losses, func(a, b Loss) int { return a.Since.Compare(b.Since) }).Since.Truncate(time.Second)
}

// lossFinding returns the finding about the notableLosses of a consumer, of which there is at least one.
func (c *Consumer) lossFinding(losses []Loss) Finding {
	f := c.finding(LostMessages)
	f.Since, f.Clearable = firstOf(losses), true
	var total, delivered, letters uint64
	var causes, remedies []string
	for _, l := range losses {
		total, delivered, letters = total+l.Messages, delivered+l.Delivered, letters+l.DeadLetters
		cause := fmt.Sprintf("to %s (%s)", l.Cause, l.Where())
		if len(losses) > 1 {
			cause = fmt.Sprint(l.Messages, " ", cause)
		}
		causes, remedies = append(causes, cause), append(remedies, c.lossRemedy(&l))
	}
	thing := "unread message"
	switch {
	case letters == total:
		thing = "dead letter"
	case delivered > 0:
		thing = "unacknowledged message"
	}
	separator := " "
	if len(losses) > 1 {
		separator = ": "
	}
	f.Cause = c.title() + " has lost " + counted(total, thing) + separator + strings.Join(causes, ", ")
	f.Remedy = strings.Join(slices.Compact(remedies), "; ") + "; this finding ends with `holdfast losses --clear`, or a day after the last loss"
	return f
}

func (c *Consumer) lossRemedy(l *Loss) string {
	switch {
	case l.Cause == "corruption":
		return "publish the messages again"
	case l.Cause == "inactive_threshold" && !c.Removed:
		return "raise or remove the consumer's inactive_threshold, and publish again the messages that it has missed"
	case l.Cause == "inactive_threshold":
		return fmt.Sprintf("create the consumer again with a higher inactive_threshold or none, so that it delivers from sequence %d on, "+
			"and publish again the messages that the stream no longer has", l.Sequences[0].First)
	case l.DeadLetters > 0:
		return "send dead letters again or discard them sooner, or raise the stream's limits"
	case c.Name == "" || c.Removed:
		return "give the stream a consumer with a worker, which gets the messages that the stream still has; publish only the others again, and raise its limits if they removed them"
	case l.Cause == "max_deliver" && c.ResetTo > 0:
		subject := shell.Quote("$JS.API.CONSUMER.RESET." + c.Stream + "." + c.Name)
		return fmt.Sprintf("look for errors in the workers' log; `nats request %s '{\"seq\":%d}'` resets the consumer, "+
			"which then delivers these messages again with all later ones that the stream has; "+
			"a later one that a limit removes before its second ack counts as lost; "+
			"reset it only once, because a count from before the upgrade to 0.7 was finalized stays until you clear it", subject, c.ResetTo)
	case l.Cause == "max_deliver":
		return "look for errors in the workers' log, and give the consumer dead letters, which also takes the messages that the stream still has"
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
