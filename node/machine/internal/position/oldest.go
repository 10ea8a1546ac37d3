package position

// LastAck is the timestamp of the last positive ack, or 0.
func (p *Position) LastAck() int64 { return p.lastAck }

// LastDelivery is the timestamp of the last delivery, or 0.
func (p *Position) LastDelivery() int64 { return p.lastDelivery }

// OldestWaiting finds the oldest undelivered message for a status. For messages that wait for their key, it
// returns the oldest unacknowledged message instead. It subtracts the messages that it inspects from budget,
// and fails when that is used up.
func (p *Position) OldestWaiting(budget *int) (seq uint64, found bool) {
	if p.Waiting() == 0 {
		return 0, false
	}
	if d := p.Unacked.After(0); d != nil && p.keys.Waiting() > 0 {
		return d.Seq, true
	}
	if len(p.skips) > 0 {
		return p.skips[0], true
	}
	if len(p.filters) == 0 {
		return p.messages.Index().Next(p.cursor)
	}
	from := p.cursor
	if p.peekCursor == from {
		from = max(from, p.peekSeq)
	}
	seq, stopped := p.messages.Index().NextWhere(from, func(_ uint64, subject uint32) bool {
		found = p.Wants(subject)
		*budget--
		return found || *budget <= 0
	})
	if stopped && p.keys == nil { // with keys, the cache decides how far an entry's search gets
		p.peekCursor, p.peekSeq = p.cursor, seq
	}
	return seq, found
}
