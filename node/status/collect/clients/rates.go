package clients

import (
	"sync"
	"time"

	"holdfast/node/status/nodestatus"
)

const (
	// rateWindow is the shortest time over which a rate is measured.
	rateWindow = time.Second
	// keepSamples is how long a sample serves further questions. An older one would give no present rate.
	keepSamples = rateWindow * 3 / 2
)

// counter names counts that only grow. Those of one connection have its number, and an account unless the NATS server keeps them.
// Those of a device's ended connections have its account, user and client ID.
type counter struct {
	number                  uint64
	account, user, clientID string
}

// counts are the messages and bytes in, and the messages and bytes out.
type counts [4]uint64

func countsOf(t *nodestatus.Traffic) counts {
	return counts{t.In.Messages, t.In.Bytes, t.Out.Messages, t.Out.Bytes}
}

// sample has the counts of all connections at one time.
type sample struct {
	at       time.Time
	readings map[counter]reading
}

type reading struct {
	counts counts
	heir   counter
}

func (s *sample) isRecent() bool { return s != nil && time.Since(s.at) <= keepSamples }

// sampler takes rates from two samples. It reads and keeps nothing while nobody asks. The zero value is ready.
type sampler struct {
	mu           sync.Mutex
	older, newer *sample // at least rateWindow apart
	forget       *time.Timer
}

// reader returns some connections, and shows all others to skip.
type reader func(skip func(*record)) ([]record, error)

// measure returns the result of read with the rates filled in. It waits for up to rateWindow.
func (s *sampler) measure(read reader) ([]record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.forget != nil {
		s.forget.Stop() // it would expire during the wait, and drop the new samples
	}
	defer s.forgetLater()
	if !s.newer.isRecent() {
		_, first, err := takeSample(read, true)
		if err != nil {
			return nil, err
		}
		s.newer = first
	}
	if !s.older.isRecent() {
		time.Sleep(rateWindow - time.Since(s.newer.at))
	}
	isDue := time.Since(s.newer.at) >= rateWindow
	records, now, err := takeSample(read, isDue)
	if err != nil {
		return nil, err
	}
	if isDue {
		s.older, s.newer = s.newer, now
	}
	setRates(records, s.older, now)
	return records, nil
}

func (s *sampler) forgetLater() {
	s.forget = time.AfterFunc(keepSamples, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.older, s.newer = nil, nil
	})
}

// takeSample notes the counts of all connections if the sample is to be kept. Otherwise it notes only those that the rates of the
// returned records need.
func takeSample(read reader, isKept bool) ([]record, *sample, error) {
	s := &sample{at: time.Now(), readings: map[counter]reading{}}
	note := func(r *record) { s.readings[r.counter] = reading{countsOf(&r.traffic), r.heir} }
	records, err := read(func(r *record) {
		// The heir of a device without a client ID of its own is listed as another client.
		if isKept || (r.heir.account != "" && r.heir.clientID == "") {
			note(r)
		}
	})
	for i := range records {
		note(&records[i])
	}
	return records, s, err
}

// setRates counts ended connections too, or a script that connects for each message would have no rate.
func setRates(records []record, before, now *sample) {
	// The heir of a connection that has ended has also got the messages from before the first sample.
	inherited := map[counter]counts{}
	for key, old := range before.readings {
		if _, hasHeir := now.readings[old.heir]; !hasHeir {
			continue
		}
		if _, remains := now.readings[key]; !remains {
			sum := inherited[old.heir]
			for i := range sum {
				sum[i] += old.counts[i]
			}
			inherited[old.heir] = sum
		}
	}
	seconds := now.at.Sub(before.at).Seconds()
	for i := range records {
		r := &records[i]
		old, wasSampled := before.readings[r.counter]
		if !wasSampled && r.serverID != 0 && r.Since.Before(before.at) {
			continue // it was closing, and so in neither of the server's lists
		}
		t, present, heritage := &r.traffic, countsOf(&r.traffic), inherited[r.counter]
		for i, rate := range [...]*float64{&t.In.MessagesPerS, &t.In.BytesPerS, &t.Out.MessagesPerS, &t.Out.BytesPerS} {
			// The broker may have forgotten an ended connection, so the counts can fall.
			*rate = float64(present[i]-min(present[i], old.counts[i]+heritage[i])) / seconds
		}
	}
}
