package machine

// OldestBlockedKeys returns at most most blocked keys, oldest first. Each element is what BlockedKeys would return if
// its key were the oldest.
func (c *Consumer) OldestBlockedKeys(most int) (list []BlockedKeys) {
	keys, messages := c.position.Keys(), &c.stream.messages
	keys.EachOldestBlocked(most, func(name string, holder, waiting uint64) {
		r, _ := messages.Index().Get(holder)
		list = append(list, BlockedKeys{Count: keys.Blocked(), Oldest: name, Seq: holder, Behind: waiting, Time: messages.Time(r.Time())})
	})
	return list
}
