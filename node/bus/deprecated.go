package bus

// This file passes a cluster-wide queue group from one link to another. Members do not need that,
// because each member has local subscriptions and forwards their messages.

// MaxRank is the highest rank of a link.
//
// Deprecated: Use [Link.SubscribeLocal], which needs no ranks.
const MaxRank = 3

// rankWeights are the weights of the ranks, and lightWeights those with Options.LeafNodes. A server
// before 2.15 caches one pointer for each unit of weight.
var (
	rankWeights  = [MaxRank + 1]uint64{leastWeight, 1_000_000, 31_000_000, 999_999_999}
	lightWeights = [MaxRank + 1]uint64{leastWeight, 1_000, 4_000, 16_000}
)

// ranking is the state of SetRank and Yield. The zero value gives every subscription leastWeight.
type ranking struct {
	rank   int
	yields subscriptions
}

func (l *Link) rankedWeight(s subscription) uint64 {
	switch {
	case l.ranking.yields[s]:
		return leastWeight
	case l.options.LeafNodes:
		return lightWeights[l.ranking.rank]
	}
	return rankWeights[l.ranking.rank]
}

// Yield gives one subscription in a queue group the weight of rank 0, until the next Subscribe. A Yield
// some time before Unsubscribe keeps the server from losing a message that it is routing to the link.
// Owner's goroutine only.
//
// Deprecated: Use [Link.SubscribeLocal], whose subscriptions need not move between links.
func (l *Link) Yield(subject, queue string) {
	s := subscription{subject, queue}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.subscriptions[s] || queue == "" || l.ranking.yields[s] {
		return
	}
	if l.ranking.yields == nil {
		l.ranking.yields = subscriptions{}
	}
	l.ranking.yields[s] = true
	l.announce(s)
}

// SetRank sets the link's rank in every queue group, from 0 (the default) to MaxRank. The server picks
// rank 1 a million times as often as rank 0, and each further rank thirty times as often as the rank
// below. With Options.LeafNodes the factors are a thousand and four. Owner's goroutine only.
//
// Deprecated: Use [Link.SubscribeLocal], which needs no ranks.
func (l *Link) SetRank(rank int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rank = min(max(rank, 0), MaxRank); rank != l.ranking.rank {
		l.ranking.rank = rank
		l.announceWeights()
	}
}
