package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// refusalRemedies has the remedy for each cause of a refusal that no limit of a full stream is.
var refusalRemedies = map[string]string{
	"max_msg_size":  "raise the stream's max_msg_size, or send smaller messages",
	"sealed":        "stop the publishers, or give their subjects to another stream",
	"account_limit": "raise the account's JetStream limits, or purge its streams",
	"headers": "allow the feature that the publishers' headers ask for in the stream, or correct these headers; " +
		"if a user lacks the right to one, the log of its node says so",
	"no_space":  "limit or purge streams, add disk space, or raise store_limit_mb if it is set",
	"no_memory": "limit or purge streams, or give the smallest member more memory",
	"rights":    "the leader's log names the schedule or consumer; delete it, or add the subjects to the publish of its owner",
	"overload":  "let the publishers wait for their acknowledgements",
}

// refusalFinding returns the finding about the messages that a stream has refused. c has no name.
func (c *Consumer) refusalFinding(refusals []Loss) Finding {
	var counts, remedies []string
	for _, r := range refusals {
		counts = append(counts, counted(r.Messages, "message")+" because of "+r.Cause)
		remedies = append(remedies, cmp.Or(refusalRemedies[r.Cause], "raise the stream's "+r.Cause+", or remove messages from it"))
	}
	f := c.finding(RefusedMessages)
	f.Since, f.Clearable = firstOf(refusals), true
	f.Cause = c.title() + " has refused " + strings.Join(counts, ", and ")
	f.Remedy = strings.Join(remedies, "; ") + "; this finding ends with `holdfast losses --clear`, or a day after the last refusal"
	return f
}

// Device is an MQTT client of this member whose message a stream has refused within the last minute.
type Device struct {
	Account, Stream, Client string
	Reason                  string
	For                     time.Duration // since the first refusal
}

// observeDevices raises one finding for each stream that holds devices up. They are in the order of their streams.
func (w *Watcher) observeDevices(s *Sample, add report) {
	for left := s.Devices; len(left) > 0; {
		first := left[0]
		end := slices.IndexFunc(left, func(d Device) bool { return d.Account != first.Account || d.Stream != first.Stream })
		if end < 0 {
			end = len(left)
		}
		var names []string
		for _, d := range left[:end] {
			names, first.For = append(names, fmt.Sprintf("%.100q", d.Client)), max(first.For, d.For)
		}
		left = left[end:]
		stream := Consumer{Account: first.Account, Stream: first.Stream}
		f := stream.finding(RefusedDevice)
		f.Member = w.member
		what := "a message of the MQTT client " + names[0]
		if len(names) > 1 {
			what = "MQTT messages with the client IDs " + someOf(names) + " (a device without an ID gets a new one at each connection)"
		}
		f.Cause = fmt.Sprintf("%s has refused %s at %s within the last minute: %s", stream.title(), what, w.member, first.Reason)
		f.Remedy = "raise that limit of the stream or remove messages from it, or make the client drop the message; " +
			"each refusal closes the connection, and a client with QoS 2 can then lose its other messages in flight, uncounted, " +
			"unless it has a client ID and a persistent session; this finding ends at most a minute after the last refusal at " + w.member
		add(f, s.Elapsed-first.For)
	}
}
