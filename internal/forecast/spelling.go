package forecast

// Misspelling is a subject, a filter or a right with a wildcard of the other protocol. It is valid, and matches none of the
// messages that its author has in mind. A device still gets its acknowledgements, so an edit may add one only with consent.
type Misspelling struct {
	Stream, Consumer string // of a definition; both are "" for a right or a bridge
	Owner            string // the title of that definition or bridge, or of those who have the right
	Written          string
	Advice           string // the cause and the right spelling
}

// HarmsOfSpelling returns a harm for each misspelling that is not among the old ones.
func HarmsOfSpelling(old, next []Misspelling) (harms []Harm) {
	known := map[[2]string]bool{} // without the advice, which another release may word differently
	for _, m := range old {
		known[[2]string{m.Owner, m.Written}] = true
	}
	for _, m := range next {
		if key := [2]string{m.Owner, m.Written}; !known[key] {
			known[key] = true
			harms = append(harms, NewHarm(Loss, "%s: %s", m.Owner, m.Advice))
		}
	}
	return harms
}
