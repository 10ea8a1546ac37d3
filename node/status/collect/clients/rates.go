package clients

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"holdfast/node/status/nodestatus"
)

const (
	// rateWindow is the shortest time over which a rate is measured.
	rateWindow = time.Second
	// keepSamples is how long a sample serves further questions. An older one would give no present rate.
	keepSamples = rateWindow * 3 / 2
	// averageWindow is the longest time over which an average is measured.
	averageWindow = time.Minute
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

// sampler takes rates from its oldest sample and a new one. It reads and keeps nothing while nobody asks. The zero value is
// ready, and gives present rates.
type sampler struct {
	keep time.Duration // how long a sample serves, if not keepSamples

	mu      sync.Mutex
	samples []*sample // the oldest first
	forget  *time.Timer
}

// reader returns some connections, and shows others to skip. Without showsAll, those need only include the open connections
// whose heir it returns.
type reader func(skip func(*record), showsAll bool) ([]record, error)

// measure returns the result of read with the rates filled in. It waits for up to rateWindow.
func (s *sampler) measure(read reader) ([]record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.forget != nil {
		s.forget.Stop() // it would expire during the wait, and drop the new samples
	}
	keep := cmp.Or(s.keep, keepSamples)
	defer s.forgetAfter(keep)
	s.samples = slices.DeleteFunc(s.samples, func(old *sample) bool { return time.Since(old.at) > keep })
	if len(s.samples) == 0 {
		_, first, err := takeSample(read, true)
		if err != nil {
			return nil, err
		}
		s.samples = append(s.samples, first)
	}
	oldest, newest := s.samples[0], s.samples[len(s.samples)-1]
	time.Sleep(rateWindow - time.Since(oldest.at))
	isDue := time.Since(newest.at) >= max(rateWindow, keep/4) // a sample has all connections, so only a few are kept
	records, now, err := takeSample(read, isDue)
	if err != nil {
		return nil, err
	}
	if isDue {
		s.samples = append(s.samples, now)
	}
	setRates(records, oldest, now)
	return records, nil
}

func (s *sampler) forgetAfter(d time.Duration) {
	s.forget = time.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.samples = nil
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
	}, isKept)
	for i := range records {
		note(&records[i])
	}
	return records, s, err
}

// inheritances returns the counts of the first sample that have passed to an heir, because their connection has ended since.
func inheritances(before, now *sample) map[counter]counts {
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
	return inherited
}

// setRates counts ended connections too, or a script that connects for each message would have no rate.
func setRates(records []record, before, now *sample) {
	inherited := sync.OnceValue(func() map[counter]counts { return inheritances(before, now) }) // it visits all connections
	seconds := now.at.Sub(before.at).Seconds()
	for i := range records {
		r := &records[i]
		old, wasSampled := before.readings[r.counter]
		if !wasSampled && r.serverID != 0 && r.Since.Before(before.at) {
			continue // it was closing, and so in neither of the server's lists
		}
		t, present := &r.traffic, countsOf(&r.traffic)
		var heritage counts
		if isHeir := r.counter.number == 0; isHeir && present != old.counts {
			heritage = inherited()[r.counter]
		}
		for i, rate := range [...]*float64{&t.In.MessagesPerS, &t.In.BytesPerS, &t.Out.MessagesPerS, &t.Out.BytesPerS} {
			// The broker may have forgotten an ended connection, so the counts can fall.
			*rate = float64(present[i]-min(present[i], old.counts[i]+heritage[i])) / seconds
		}
	}
}
