package findings

import (
	"fmt"
	"strings"
	"time"

	"holdfast/internal/losscause"
)

// Skip describes the messages that one source or mirror has passed over. frontend.Source explains the numbers.
type Skip struct {
	Account, Stream, Origin          string
	SkippedUpTo, Skipped, Duplicates uint64
	PassedOver                       uint64
}

// namedSkips bounds the counts that the finding about one stream names.
const namedSkips = 3

type streamName struct{ account, name string }

// skippingStreams has the time at which each of them was first seen.
type skippingStreams map[streamName]time.Duration

func (known *skippingStreams) observe(s *Sample, add report) {
	byStream := map[streamName][]Skip{}
	for _, skip := range s.Skips {
		stream := streamName{skip.Account, skip.Stream}
		byStream[stream] = append(byStream[stream], skip)
	}
	present := make(skippingStreams, len(byStream))
	for stream, skips := range byStream {
		began, isKnown := (*known)[stream]
		if !isKnown {
			began = s.Elapsed
		}
		present[stream] = began
		add(skipFinding(stream, skips), began)
	}
	*known = present
}

// passedOverFinding is the finding of a mirror, which skips in no other way.
func passedOverFinding(s *Skip) Finding {
	return Finding{
		Kind: SkippedMessages, Account: s.Account, Stream: s.Stream,
		Cause: fmt.Sprintf("mirror %q of account %s has passed over %s of its restored or recreated origin %.100q, "+
			"which it has copied before if their dates are right", s.Stream, s.Account, counted(s.PassedOver, "message"), s.Origin),
		Remedy: "compare the mirror with its origin, above all if the origin's clock was wrong, and publish again what the mirror lacks; " +
			"this finding ends a day after the last skip",
	}
}

func skipFinding(stream streamName, skips []Skip) Finding {
	if skips[0].PassedOver > 0 {
		return passedOverFinding(&skips[0])
	}
	var starts, duplicates, remedies, causes []string
	for _, s := range skips {
		if s.SkippedUpTo > 0 {
			amount := "any messages"
			if s.Skipped > 0 {
				amount = counted(s.Skipped, "message")
			}
			starts = append(starts, fmt.Sprintf("%s of its new source %.100q up to sequence %d", amount, s.Origin, s.SkippedUpTo))
		}
		if s.Duplicates > 0 {
			from := fmt.Sprintf("its source %.100q", s.Origin)
			if s.Origin == "" {
				from = "its removed sources"
			}
			duplicates = append(duplicates, fmt.Sprintf("%s of %s with a Nats-Msg-Id that it knew already", counted(s.Duplicates, "message"), from))
		}
	}
	if len(starts) > 0 {
		causes = append(causes, losscause.SourceStart)
		// A source that returns with a start that it has had keeps its position, so no fixed start works in every case.
		remedies = append(remedies, "to copy the older messages, remove the source, and then add it with no opt_start_seq "+
			"and an early opt_start_time that it has never had, such as any day of the year 2000; this repeats those that it has copied")
	}
	if len(duplicates) > 0 {
		causes = append(causes, losscause.DuplicateID)
		remedies = append(remedies, "make the IDs unique across all origins for the stream's duplicate_window, and publish the messages again")
	}
	counts := append(starts, duplicates...)
	if len(counts) > namedSkips {
		counts = append(counts[:namedSkips], "more")
	}
	return Finding{
		Kind: SkippedMessages, Account: stream.account, Stream: stream.name,
		Cause: fmt.Sprintf("stream %q of account %s has skipped %s", stream.name, stream.account, strings.Join(counts, ", and ")),
		Remedy: fmt.Sprintf("%s; if this is intended, add %q to the stream's metadata %q; this finding ends a day after the last skip, "+
			"or sooner if the leader restarts or changes",
			strings.Join(remedies, "; "), strings.Join(causes, ","), losscause.IntendedKey),
	}
}
