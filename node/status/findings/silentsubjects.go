package findings

import (
	"fmt"
	"strings"
	"time"

	"holdfast/node/machine"
	"holdfast/node/status/silence"
)

// SilentSubjects is the kind of finding for a stream with silent subjects.
const SilentSubjects = "silent_subjects"

// ShortHistory is the kind of finding for a stream that keeps too little to notice silent subjects.
const ShortHistory = "short_history"

// maxNamedSubjects keeps the cause short enough for a heading in the console.
const maxNamedSubjects = 5

// OfSilentSubjects returns one finding for each stream that has silent subjects, and one for each that cannot notice them.
func OfSilentSubjects(r *silence.Result) List {
	all := newListing(listedOfKind)
	for _, s := range r.Short {
		all.add(Finding{
			Kind: ShortHistory, Account: s.Account, Stream: s.Stream,
			Cause: fmt.Sprintf("stream %q of account %s cannot notice silent senders: its max_msgs or max_bytes removes messages "+
				"before its period of %s has passed", s.Stream, s.Account, s.Every),
			Remedy: fmt.Sprintf("stop the sender that floods it, raise that limit, or shorten its metadata %q; "+
				"then check that each sender still has messages in it, because a subject without one never counts as silent", machine.ExpectEveryKey),
			Since: time.Unix(0, s.Since).Truncate(time.Second).UTC(),
		})
	}
	for _, s := range r.Streams {
		if len(s.Silent) == 0 {
			continue
		}
		var named []string
		for _, last := range s.Newest[:min(len(s.Newest), maxNamedSubjects)] {
			named = append(named, fmt.Sprintf("%.100q (last message arrived at %s)", last.Subject, silence.FormatDate(last)))
		}
		cause := fmt.Sprintf("stream %q of account %s has %s: %s", s.Stream, s.Account, counted(uint64(len(s.Silent)), "silent subject"), strings.Join(named, ", "))
		if more := len(s.Silent) - len(named); more > 0 {
			cause += fmt.Sprintf(", and %d more, which the console lists", more)
		}
		all.add(Finding{
			Kind: SilentSubjects, Account: s.Account, Stream: s.Stream, Cause: cause,
			Remedy: fmt.Sprintf("check the senders and their connections; if a subject is irregular or retired, add it to the stream's metadata %q", machine.ExpectExceptKey),
			Since:  time.Unix(0, s.Oldest.Date).Add(s.Every).Truncate(time.Second).UTC(),
		})
	}
	return all.list()
}
