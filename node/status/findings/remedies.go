package findings

import (
	"fmt"

	"holdfast/internal/holder"
	"holdfast/internal/host/shell"
	"holdfast/internal/losscause"
)

// lossRemedies has the remedy for each cause of a loss that is not intended.
var lossRemedies = map[losscause.Cause]func(*Consumer, *Loss) string{
	losscause.MaxMsgs:       limitRemedy,
	losscause.MaxBytes:      limitRemedy,
	losscause.MaxPerSubject: limitRemedy,
	losscause.MaxAge:        limitRemedy,
	losscause.TTL:           limitRemedy,
	losscause.MaxDeliver:    givenUpRemedy,
	losscause.Inactive:      inactiveRemedy,
	losscause.Corruption:    fixed("publish the messages again"),
	losscause.Sealed:        fixed("a sealed stream fires no schedule; publish the schedules again in another stream"),
	losscause.Retention: fixed("publish the schedules again in a stream with retention limits; a work queue keeps a schedule only while " +
		"no worker acknowledges it, and an interest stream only while a consumer has it open"),
	losscause.NoInterest: fixed("an interest stream keeps only the messages that a consumer waits for; declare a consumer for each of " +
		"its subjects, without an inactive_threshold; MQTT sessions and other subscribers may have received these messages, " +
		"so publish them again only if a repetition does no harm"),
	losscause.Outbox: fixed("these messages were stored, but not republished, because too many others waited for that; " +
		"copy them to the other stream, and let that stream have this one as a source instead"),
}

// refusalRemedies has the remedy for each cause of a refusal.
var refusalRemedies = map[losscause.Cause]string{
	losscause.MaxMsgs:       "raise the stream's max_msgs, or remove messages from it",
	losscause.MaxBytes:      "raise the stream's max_bytes, or remove messages from it",
	losscause.MaxPerSubject: "raise the stream's max_msgs_per_subject, or remove messages from it",
	losscause.MaxMsgSize:    "raise the stream's max_msg_size, or send smaller messages",
	losscause.Sealed:        "stop the publishers, or give their subjects to another stream",
	losscause.AccountLimit:  "raise the account's JetStream limits, or purge its streams",
	losscause.Headers: "allow the feature that the publishers' headers ask for in the stream, or correct these headers; " +
		"if a user lacks the right to one, the log of its node says so",
	losscause.Condition: "a message that was republished, delivered or scheduled into this stream has a header that the stream checks; " +
		"publish without that header, or copy the messages with a source",
	losscause.NoSpace:  "limit or purge streams, add disk space, or raise store_limit_mb if it is set",
	losscause.NoMemory: holder.FreeMemory,
	losscause.Rights:   "the leader's log names the schedule or consumer; delete it, or add the subjects to the publish of its owner",
	losscause.Overload: "find the busiest publisher with `holdfast clients`, and give it a [[rate_limit]], or let it wait for its acknowledgements; " +
		"a faster disk helps too",
}

func (l *ConsumerLosses) refusalRemedy(cause losscause.Cause) string {
	if cause == losscause.Headers && l.HasCounters {
		return "send this stream of counters only messages with a valid Nats-Incr and no payload; it refuses a counter that " +
			"another stream republishes or delivers, so give it that stream as a source instead"
	}
	return refusalRemedies[cause]
}

func (c *Consumer) lossRemedy(l *Loss) string { return lossRemedies[l.Kind](c, l) }

func fixed(remedy string) func(*Consumer, *Loss) string {
	return func(*Consumer, *Loss) string { return remedy }
}

const unclaimedRemedy = "give the stream a consumer with a worker, which gets the messages that the stream still has; " +
	"publish only the others again, and raise its limits if they removed them"

func limitRemedy(c *Consumer, l *Loss) string {
	switch {
	case l.Schedules > 0 && l.Kind == losscause.TTL:
		return "publish the schedules again, with a TTL that ends after they are due"
	case l.Schedules > 0:
		return "raise the stream's " + l.Cause + " so that it keeps a schedule until it is due, and publish the schedules again"
	case l.DeadLetters > 0:
		return "send dead letters again or discard them sooner, or raise the stream's limits"
	case c.Name == "" || c.Removed:
		return unclaimedRemedy
	}
	return c.keepUp()
}

const relayRemedy = "a stream stores each delivery of this consumer, also a repeated one, and acknowledges none; " +
	`create the consumer anew with ack_policy = "none", and let it start after the messages that it has delivered`

func givenUpRemedy(c *Consumer, _ *Loss) string {
	switch {
	case c.RelaysWithAcks:
		return relayRemedy
	case c.Name == "" || c.Removed:
		return unclaimedRemedy
	case c.ResetTo == 0:
		return "look for errors in the workers' log, and give the consumer dead letters, which also takes the messages that the stream still has"
	}
	subject := shell.Quote("$JS.API.CONSUMER.RESET." + c.Stream + "." + c.Name)
	return fmt.Sprintf("look for errors in the workers' log; `nats request %s '{\"seq\":%d}'` resets the consumer, "+
		"which then delivers these messages again with all later ones that the stream has; "+
		"a later one that a limit removes before its second ack counts as lost; reset it only once, even if a count stays", subject, c.ResetTo)
}

func inactiveRemedy(c *Consumer, l *Loss) string {
	if !c.Removed {
		return "raise or remove the consumer's inactive_threshold, and publish again the messages that it has missed"
	}
	return fmt.Sprintf("create the consumer again with a higher inactive_threshold or none, so that it delivers from sequence %d on, "+
		"and publish again the messages that the stream no longer has", l.Sequences[0].First)
}

// howToDeclare returns the part of a remedy that says how to declare the losses as intended, or "" if none can be.
func (c *Consumer) howToDeclare(losses []Loss) string {
	var causes losscause.Set
	for _, l := range losses {
		if l.Kind.Declarable() {
			causes |= 1 << l.Kind
		}
	}
	if causes == 0 {
		return ""
	}
	owner := "the consumer or the stream"
	if c.Name == "" || c.Removed || c.Site != "" {
		owner = "the stream"
	}
	return fmt.Sprintf("; if this is intended, add %q to the metadata %q in the definition of %s", causes, losscause.IntendedKey, owner)
}
