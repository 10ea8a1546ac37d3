package journal

// tally counts the lines that share a value. Each line keeps a pointer to its count, so that a look at all lines hashes nothing.
type tally[K comparable] map[K]*int

func (t tally[K]) add(value K) (count *int) {
	if t[value] == nil {
		t[value] = new(int)
	}
	*t[value]++
	return t[value]
}

func (t tally[K]) remove(value K) {
	*t[value]--
	if *t[value] == 0 {
		delete(t, value)
	}
}
