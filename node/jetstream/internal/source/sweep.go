package source

import (
	"strings"
	"unicode/utf8"

	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

const (
	// maxDrops bounds the messages of one command.
	maxDrops = 4096
	// dropBytes is the most that one of them takes there.
	dropBytes = 11
	// readSteps is the cost of reading a message, where examining one costs 1.
	readSteps = 128
	// bucketPrefix begins the name of a bucket's stream.
	bucketPrefix = "KV_"
)

// page says which of the mirror's messages the origin still has, up to the sequence end.
type page struct {
	next, end uint64      // the sequences that are left to examine
	runs      [][2]uint64 // of sequences that the origin has; ascending

	// If ofSubjects is set, the origin has within the runs only messages of these subjects.
	ofSubjects bool
	subjects   map[string]uint64

	// heldUntil is the origin's last sequence at the listing. A held page waits until the mirror has caught up there or later.
	heldUntil uint64
	// sparesValues keeps the last message of each subject, because a message that replaces it may be pending.
	sparesValues bool
}

// sweepPage begins to drop the messages that the page lacks.
func (p *pruner) sweepPage(sparesValues bool) {
	p.step, p.page.sparesValues = sweeping, sparesValues
	p.schedule()
}

// sweep examines the next messages of the page, and proposes to drop those that have gone.
func (p *pruner) sweep(now int64) {
	if p.stopped != nil {
		p.abandon()
		return
	}
	switch drops := p.nextDrops(); {
	case len(drops) > 0:
		p.set.Batcher.MakeRoom(frontend.CommandOverhead + dropBytes*len(drops))
		p.set.Batcher.Builder().DropMessages(p.stream.Incarnation(), drops)
		p.set.Batcher.Wait(frontend.Waiter{Completion: (*dropCompletion)(p), Number: p.rounds}, nil)
		p.step, p.dropped = dropping, true
	case p.page.next <= p.page.end:
		p.schedule()
	case p.page.end < p.position:
		p.ask(listing, p.page.end+1, now)
	default:
		p.finish(now)
	}
}

// nextDrops advances the page by a bounded amount of work.
func (p *pruner) nextDrops() (drops []machine.Drop) {
	pg, runs := &p.page, p.page.runs
	var subject string
	noteSubject := func(s string) bool {
		subject = s
		return true
	}
	for steps := maxScanSteps; steps > 0 && pg.next <= pg.end && len(drops) < maxDrops; steps-- {
		stored, found, next := p.stream.Seek(p.offset+pg.next, noteSubject, 1)
		pg.next = next - p.offset
		seq := stored.Seq - p.offset
		if !found || seq > pg.end {
			continue
		}
		for len(runs) > 0 && runs[0][1] < seq {
			runs = runs[1:]
		}
		inRun := len(runs) > 0 && runs[0][0] <= seq
		if inRun && !pg.ofSubjects {
			pg.next = runs[0][1] + 1
			continue
		}
		subjectGone := pg.ofSubjects && pg.subjects[subject] == 0 && utf8.ValidString(subject) // JSON changes other bytes
		if inRun && !subjectGone {
			continue
		}
		if pg.sparesValues && !subjectGone && p.isValue(stored, subject) {
			p.incomplete = true
			continue
		}
		drop, cost := p.dropOf(stored, subject)
		drops, steps = append(drops, drop), steps-cost
	}
	return drops
}

// isValue reports whether a message is the last one of its subject.
func (f *fetcher) isValue(stored machine.Stored, subject string) bool {
	last, _ := f.stream.LastOfLiteral(subject)
	return last.Seq == stored.Seq
}

// dropOf returns the drop of a message, and the steps that it has cost. Watchers learn of the end of a key that had a value.
func (f *fetcher) dropOf(stored machine.Stored, subject string) (drop machine.Drop, steps int) {
	if !strings.HasPrefix(f.stream.Name(), bucketPrefix) || !f.isValue(stored, subject) {
		return machine.Drop{Seq: stored.Seq}, 0
	}
	return machine.Drop{Seq: stored.Seq, Announce: !f.set.consumers.IsMarker(stored.Location)}, readSteps
}

// dropCompletion completes the command that drops messages. In the Waiter, Number is that of the round.
type dropCompletion pruner

// Applied continues the sweep.
func (c *dropCompletion) Applied(w *frontend.Waiter, _ []byte, result *machine.Result) bool {
	switch p := (*pruner)(c); {
	case w.Number != p.rounds:
	case result.Err != nil:
		p.abandon()
	default:
		if result.Seq > 0 {
			p.page.next = result.Seq - p.offset
		}
		p.step = sweeping
		p.schedule()
	}
	return false
}

// Refused leaves the messages to the next round.
func (c *dropCompletion) Refused(w *frontend.Waiter) {
	if p := (*pruner)(c); w.Number == p.rounds {
		p.abandon()
	}
}
