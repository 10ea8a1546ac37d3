package packet

import "slices"

// IDSet is a set of packet IDs. The zero IDSet is empty.
type IDSet struct{ sorted []uint16 }

// Len returns the number of IDs.
func (s *IDSet) Len() int { return len(s.sorted) }

// All returns the IDs in ascending order. The caller must not change them.
func (s *IDSet) All() []uint16 { return s.sorted }

// Has reports whether the set has an ID.
func (s *IDSet) Has(id uint16) bool {
	_, found := slices.BinarySearch(s.sorted, id)
	return found
}

// Add adds an ID, and reports whether it is new.
func (s *IDSet) Add(id uint16) bool {
	at, found := slices.BinarySearch(s.sorted, id)
	if !found {
		s.sorted = slices.Insert(s.sorted, at, id)
	}
	return !found
}

// Remove removes an ID, and reports whether the set had it.
func (s *IDSet) Remove(id uint16) bool {
	at, found := slices.BinarySearch(s.sorted, id)
	if found {
		s.sorted = slices.Delete(s.sorted, at, at+1)
	}
	return found
}
