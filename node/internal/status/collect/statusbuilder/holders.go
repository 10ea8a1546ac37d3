package statusbuilder

import (
	"cmp"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/holder"
	"holdfast/node/internal/status/findings"
	"holdfast/node/internal/status/nodestatus"
)

// holderWatch has the largest holders of memory, as of the last sample for the findings.
type holderWatch struct {
	largest   []holder.Holder
	usedBytes int64
}

// isStale reports whether the use of the budget has changed much. A fast leak would reach the limit between two regular samples.
func (w *holderWatch) isStale(s *nodestatus.Status) bool {
	change := s.MemoryUsedBytes - w.usedBytes
	return max(change, -change) > s.MemoryBudgetBytes/32
}

// sampleHolders runs on the loop.
func (o *Observer) sampleHolders(s *nodestatus.Status) findings.Memory {
	var ranking holder.Ranking
	surcharge := o.member.MemoryHolders(func(h holder.Holder) {
		if h.Kind != holder.Streaming {
			h.Account = cmp.Or(h.Account, server.DEFAULT_GLOBAL_ACCOUNT)
		}
		ranking.Add(h)
	})
	o.holders = holderWatch{largest: ranking.Largest, usedBytes: s.MemoryUsedBytes}
	return findings.Memory{Budget: s.MemoryBudgetBytes, Used: s.MemoryUsedBytes + surcharge, Largest: ranking.LargestKind()}
}
