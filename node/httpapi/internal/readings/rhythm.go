package readings

import (
	"maps"
	"math"
	"slices"
)

const (
	// Pauses count as equal if they differ by less than about 4 %.
	classesPerDoubling = 16
	// The longest maxOutages pauses say nothing about a sender, because even one outage can fill most of a range.
	maxOutages = 3
	// The shortest pauses lie inside bursts, as far as they together take less than burstShare of the time.
	burstShare = 0.1
)

// rhythm counts the pauses between the readings of a series, by classes of their length. There are at most a thousand classes.
type rhythm struct {
	counts   map[int]int
	previous int64 // the time of the last reading
}

// add takes the time of a reading in milliseconds. A step back in time, as after an outage of a hub, is no pause.
func (r *rhythm) add(at int64) {
	if r.counts == nil {
		r.counts = map[int]int{}
	} else if at > r.previous {
		r.counts[int(math.Round(classesPerDoubling*math.Log2(float64(at-r.previous))))]++
	}
	r.previous = at
}

func millisOfClass(class int) float64 { return math.Exp2(float64(class) / classesPerDoubling) }

// usualPause returns the median of the pauses that are neither outages nor inside bursts, in milliseconds. It is 0 without a pause.
func (r *rhythm) usualPause() float64 {
	classes, counts, total := slices.Sorted(maps.Keys(r.counts)), maps.Clone(r.counts), 0
	for _, count := range counts {
		total += count
	}
	outages, millis := min(maxOutages, total/2), 0.0
	total -= outages
	for _, class := range slices.Backward(classes) {
		dropped := min(outages, counts[class])
		counts[class], outages = counts[class]-dropped, outages-dropped
		millis += float64(counts[class]) * millisOfClass(class)
	}
	inBursts, shorter := 0, 0
	burstMillis := burstShare * millis
	for _, class := range classes {
		shorter += counts[class]
		burstMillis -= float64(counts[class]) * millisOfClass(class)
		if burstMillis > 0 {
			inBursts = shorter
		} else if 2*(shorter-inBursts) >= total-inBursts {
			return millisOfClass(class)
		}
	}
	return 0
}
