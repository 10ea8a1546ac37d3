package ledger

import (
	"slices"

	"holdfast/node/machine/internal/consumerloss"
)

// pushbackPause is the time without another refusal after which a Pushback has ended, in nanoseconds.
const pushbackPause = 60 * 1_000_000_000

// Pushback has the refusals that have reached their publishers since the stream last took a message. They are no
// losses, so they are no part of the replicated state.
type Pushback struct {
	refusals []consumerloss.Loss // one for each cause, without ranges
}

// Add notes refusals at the timestamp now.
func (p *Pushback) Add(now int64, cause consumerloss.Cause, count uint64) {
	p.refusals = slices.DeleteFunc(p.refusals, func(r consumerloss.Loss) bool { return now-r.Latest >= pushbackPause })
	at := slices.IndexFunc(p.refusals, func(r consumerloss.Loss) bool { return r.Cause == cause })
	if at < 0 {
		at = len(p.refusals)
		p.refusals = append(p.refusals, consumerloss.Loss{Cause: cause, Began: now})
	}
	p.refusals[at].Count += count
	p.refusals[at].Latest = now
}

// Lasting returns the refusals that still go on at a moment. p may be nil.
func (p *Pushback) Lasting(at consumerloss.Moment) (lasting []consumerloss.Loss) {
	if p == nil {
		return nil
	}
	for _, r := range p.refusals {
		if at.Now-r.Latest < pushbackPause {
			r.Declared = at.Declared.Has(r.Cause)
			lasting = append(lasting, r)
		}
	}
	return lasting
}
