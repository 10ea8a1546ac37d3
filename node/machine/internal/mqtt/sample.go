package mqtt

// SampleSubjects returns the subjects of all messages of a queue, or of about so many from all its parts.
// It also returns the bytes that each takes of the queues' limit.
func (q *queue) SampleSubjects(most int) (subjects []string, sizes []uint32) {
	meanStep := int(q.Messages())/most + 1
	next, turn := 0, uint32(0)
	sample := func(length int, placeAt func(i int) Place) {
		for next < length {
			at := placeAt(next)
			if size, exists := q.registry.sizeAt(at); exists {
				sizes = append(sizes, size)
				subjects = append(subjects, q.registry.publishedSubject(at))
			}
			// With equal steps, two devices that take turns could look like one.
			turn = turn*1664525 + 1013904223
			next += 1 + int(turn>>8)%(2*meanStep-1)
		}
		next -= length
	}
	for _, deliveries := range [...][]Delivery{q.window, q.waiting, q.parked} {
		sample(len(deliveries), func(i int) Place { return deliveries[i].Place() })
	}
	for _, sp := range q.spans {
		sp.list.eachPart(sp.next, sp.end, func(b *block, begin, end int) {
			sample(end-begin, func(i int) Place { return Place{b.track.stream, b.seqAt(begin + i)} })
		})
	}
	return subjects, sizes
}
