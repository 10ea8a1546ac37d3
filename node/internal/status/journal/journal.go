package journal

import (
	"slices"
	"sync"
	"time"

	"holdfast/node/internal/status/events"
)

// MaxSampleBytes bounds the data of a sample.
const MaxSampleBytes = 400

// Sample is a measurement, which the journal does not interpret.
type Sample struct {
	Time time.Time
	Data []byte
}

// Journal is safe for concurrent use.
type Journal struct {
	mu      sync.Mutex
	events  []events.Event
	samples []Sample
}

// New returns an empty journal.
func New() *Journal { return &Journal{} }

// Events returns the events whose Time or Last is not before since, the oldest first.
func (j *Journal) Events(since time.Time) []events.Event {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(j.events), func(e events.Event) bool { return e.Time.Before(since) && e.Last.Before(since) })
}

// Note returns "", or a sentence that says why the events may be incomplete.
func (j *Journal) Note() string { return "" }

// AddSample keeps data of at most MaxSampleBytes.
func (j *Journal) AddSample(data []byte) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(data) <= MaxSampleBytes {
		j.samples = append(j.samples, Sample{time.Now(), slices.Clone(data)})
	}
}

// Samples returns the samples, the oldest first. The caller must not change their data.
func (j *Journal) Samples() []Sample {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.samples)
}
