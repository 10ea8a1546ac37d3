package statusbuilder

import (
	"time"

	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
	"holdfast/node/status/silence"
)

// marksTimeout is how long after the start the first sample waits for the journal's file. A disk that hangs must not hide a silence.
const marksTimeout = 10 * time.Second

// silenceWatch runs a silence.Tracker beside the loop. The loop owns it, except that the tracker belongs to the goroutine of
// a sample while isSampling is set.
type silenceWatch struct {
	tracker *silence.Tracker // nil before the first sample

	isSampling bool
	due        time.Duration // uptime of the next sample
	servedAt   time.Duration // uptime at which the state was last current
	// outages counts the start and the outages, and sampledOutages those that a sample has followed.
	outages, sampledOutages int

	last     silence.Result
	count    int // of the silent subjects of all streams
	findings findings.List
}

// tickSilences starts a sample if one is due. A member whose state may be stale takes none, and goes on showing its last one.
func (o *Observer) tickSilences(s *nodestatus.Status) {
	w, uptime := &o.silences, time.Duration(s.UptimeSeconds*float64(time.Second))
	if !o.isCurrent(s) {
		return
	}
	if w.outages == 0 || uptime-w.servedAt > silence.MinOutage {
		w.outages++
	}
	w.servedAt = uptime
	outages, wasAway := w.outages, w.outages > w.sampledOutages
	if w.isSampling || uptime < w.due && !wasAway {
		return
	}
	// The first sample after an absence adopts a view from the reports. Without a view, it would report old silences as new.
	if !o.reports.hasHeardLeader(s) {
		return
	}
	if w.tracker == nil {
		marks, isLoaded := o.journal.SilenceMarks()
		if !isLoaded && uptime < marksTimeout {
			return
		}
		w.tracker = silence.NewTracker(streamstats.SubjectIndex{Loop: o.visitState}, marks, o.findings.interval)
	}
	w.isSampling = true
	now, others := o.member.LogTime(), o.silenceViews(s)
	go func() {
		result, err := w.tracker.Sample(now, wasAway, others)
		if err != nil {
			o.loop.Post(func() { w.isSampling = false })
			return
		}
		o.journal.NoteSilences(result)
		list, count := findings.OfSilentSubjects(result), 0
		for _, stream := range result.Streams {
			count += len(stream.Silent)
		}
		o.loop.Post(func() {
			w.isSampling, w.due, w.sampledOutages = false, uptime+time.Duration(result.Next-now), outages
			w.last, w.count, w.findings = *result, count, list
			o.reports.ticks = reportTicks // the next status merges the findings, so that they agree with the count
		})
	}()
}

// silenceViews returns those of the other members.
func (o *Observer) silenceViews(s *nodestatus.Status) (views []silence.View) {
	for i := range s.Members {
		m := &s.Members[i]
		if view := o.reports.reportOf(m.Name, s).Silence; view != nil && m.Connected && m.Name != s.Name {
			views = append(views, *view)
		}
	}
	return views
}

// sharedView returns nil from the beginning of an outage until the first sample after it.
func (w *silenceWatch) sharedView(s *nodestatus.Status) *silence.View {
	isAway := time.Duration(s.UptimeSeconds*float64(time.Second))-w.servedAt > silence.MinOutage
	if isAway || w.sampledOutages == 0 || w.sampledOutages < w.outages {
		return nil
	}
	return new(w.last.View)
}
