package consume

// waits holds the changes of the waiting pull requests, for [Set.Waits].
type waits struct {
	came []*pull
	went []string // reply subjects of reported requests that have ended
}

// Waits reports the waiting pull requests by their reply subjects. It calls notify with true for each
// request that arrived since the last call and still waits. With ended, it also calls notify with
// false for each reported request that has ended since the last such call.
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
