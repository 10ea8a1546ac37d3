package replication

// A follower has received an entry before its disk has it. Receipt is never commitment: it raises no
// watermark, and a power failure can take the entry away. It shows two things. This store still led
// after it had appended the entry, as in a read's round. And the entry outlives this leader, unless the
// followers that have received it fail before their writes end.

// AskReceipt makes the followers report at once that they have received the log so far. They do that in
// the response to a heartbeat, which is safe at any time.
func (c *Core) AskReceipt() {
	if c.role == Leader {
		c.lead.receipt = c.log.last()
	}
}

// Received returns the index up to which a majority of the configuration, and of the members, is known to have
// received this leader's log. It is 0 on a store that does not lead.
func (c *Core) Received() uint64 {
	if c.role != Leader {
		return 0
	}
	configuration := c.newest().Configuration
	c.scratch = c.scratch[:0]
	if configuration.Contains(c.self) {
		c.scratch = append(c.scratch, c.log.last())
	}
	for _, p := range c.lead.peers {
		if !p.learner {
			c.scratch = append(c.scratch, max(p.match, p.received))
		}
	}
	return reached(c.scratch, max(configuration.Majority(), c.memberMajority()))
}

// askReceipts sends a heartbeat behind the appends whose receipt is wanted.
func (c *Core) askReceipts() {
	wanted := c.lead.receipt
	for _, p := range c.lead.peers {
		if !p.learner && max(p.asked, p.match) < wanted && p.sentTo() >= wanted {
			p.asked = wanted
			c.heartbeat(p)
		}
	}
}

// noteReceipt records that the peer has received the entries up to index. It reports whether that was
// asked for and is news.
func (p *peer) noteReceipt(index uint64) bool {
	index = min(index, p.asked)
	news := index > p.received
	p.received = max(p.received, index)
	return news
}
