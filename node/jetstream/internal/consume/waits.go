package consume

// waits are the changes of the pull requests that wait here, for [Door.Waits].
type waits struct {
	came []*pull
	went []string // reply subjects of requests that Waits has told of
}

// Waits notifys of the pull requests that wait here, by their reply subjects: of each that
// came since the last call, unless it has ended, and with ended set also of each that was
// told of and has ended since the last such call. Should this node die, only those who
// know of them can have their clients ask again.
func (cs *Set) Waits(ended bool, notify func(reply string, waits bool)) {
	w := &cs.waits
	for _, p := range w.came {
		if p.queued {
			p.reported = true
			notify(p.interest, true)
		}
	}
	clear(w.came)
	w.came = w.came[:0]
	if !ended {
		return
	}
	for _, reply := range w.went {
		notify(reply, false)
	}
	clear(w.went)
	w.went = w.went[:0]
}
