package findings

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// refusalFinding returns the finding about a stream's refusals: the counted ones, of which nobody was told, and the
// lasting ones, which reach their publishers. There is at least one.
func (l *ConsumerLosses) refusalFinding(untold, lasting []Loss) Finding {
	c := l.owner()
	var causes, remedies []string
	end := "when the stream takes a message, or a minute after the last attempt"
	if len(untold) > 0 {
		causes = append(causes, "has refused "+listRefusals(untold))
		end = "with `holdfast losses --clear`, or a day after the last refusal"
	}
	if len(lasting) > 0 {
		causes = append(causes, "keeps refusing its publishers, who get an error: "+listRefusals(lasting))
	}
	all := slices.Concat(untold, lasting)
	for _, r := range all {
		if remedy := l.refusalRemedy(r.Kind); !slices.Contains(remedies, remedy) {
			remedies = append(remedies, remedy)
		}
	}
	f := c.finding(RefusedMessages)
	f.Since, f.Clearable = firstOf(all), len(untold) > 0
	f.Cause = c.title() + " " + strings.Join(causes, "; it ")
	f.Remedy = strings.Join(remedies, "; ") + c.howToDeclare(all) + "; this finding ends " + end
	return f
}

func listRefusals(refusals []Loss) string {
	var counts []string
	for _, r := range refusals {
		counts = append(counts, counted(r.Messages, "message")+" because of "+r.Cause)
	}
	return strings.Join(counts, ", and ")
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
