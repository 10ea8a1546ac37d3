package main

import (
	"cmp"
	"testing"
)

func TestTheFarBrokerNeedsEachMessageOnce(t *testing.T) {
	for name, c := range map[string]struct {
		numbers            []uint64
		isOrdered, isValid bool
	}{
		"in order":                 {numbers: []uint64{0, 1, 2}, isOrdered: true, isValid: true},
		"overtaken, by Holdfast":   {numbers: []uint64{2, 0, 1}, isOrdered: true},
		"overtaken, by Mosquitto":  {numbers: []uint64{2, 0, 1}, isValid: true},
		"repeated in place of one": {numbers: []uint64{0, 2, 2}},
		"never published":          {numbers: []uint64{0, 1, 3}},
	} {
		received := arrivals{hasArrived: make([]bool, 3), isOrdered: c.isOrdered}
		var err error
		for _, number := range c.numbers {
			err = cmp.Or(err, received.add(number))
		}
		if (err == nil) != c.isValid {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}
