package member

// watchMemory looks at the limit now and then, reports it, and gives the front end its budget.
// Every member decides, so that each can show the shortage and a new leader has its budget at once.
func (m *Member) watchMemory(look bool) {
	if m.options.Memory == nil || m.life.ended != living {
		return
	}
	a, l := &m.memory, m.life
	store := l.store.Used()
	if look {
		a.measured(m.options.Memory(l.store.Size()+m.quarantine.bytes), m.quarantine.bytes)
		l.broadcast(frameMemory, a.encode(store))
	}
	if budget, known := a.decide(l.machine.Memory(), store, m.ticks); known {
		l.doors.queue.AdmitMemory(budget)
		l.machine.LimitMemory(max(budget.Limit, 1))
	}
	l.room.ram = a.ram
}

// MemoryUse returns the memory budget of the member that has the least left, and how much of it
// is used, in bytes. Shortage says that new data is refused and what to do, or is "".
func (m *Member) MemoryUse() (budget, used int64, shortage string) {
	return m.memory.budget, m.memory.used, m.memory.shortage()
}
