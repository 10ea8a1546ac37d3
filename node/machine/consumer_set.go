package machine

import (
	"cmp"
	"errors"
	"iter"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/subjecttable"
	"holdfast/node/machine/internal/wildcard"
)

// consumerSet is the consumers of one stream. It finds the consumers that a message concerns through
// an index of their filters, so the cost of a message does not grow with consumers that want other
// subjects. All lists are in the order of creation.
type consumerSet struct {
	all     []*Consumer
	byName  map[string]*Consumer
	public  int // consumers that the API shows; see Consumer.Direct
	limited int // consumers that are limitable

	filters  wildcard.Index[*Consumer]
	watchers []*Consumer // must see every new message, whatever its subject
	readers  []*Consumer // want every message, and count new ones without seeing them
	visit    uint64      // number of the last search, so that it yields each consumer once
	few      int         // up to this many consumers, visiting all is faster than the index
}

// add adds a consumer. The caller must also index it.
func (set *consumerSet) add(c *Consumer) {
	set.all = withConsumer(set.all, c)
	ram.SetIn(&set.byName, c.name, c)
	set.count(c, 1)
}

// remove removes a consumer from the set and from the index.
func (set *consumerSet) remove(c *Consumer) {
	set.all = withoutConsumer(set.all, c)
	set.unindex(c)
	delete(set.byName, c.name)
	set.count(c, -1)
}

// dropLists prepares for the removal of all consumers, which would otherwise take quadratic time.
func (set *consumerSet) dropLists() {
	set.all, set.watchers, set.readers, set.filters = nil, nil, nil, wildcard.Index[*Consumer]{}
}

func (set *consumerSet) count(c *Consumer, delta int) {
	if !c.Direct() {
		set.public += delta
	}
	if limitable(c.config) {
		set.limited += delta
	}
}

// index files a consumer under its filters, and among the readers or watchers if necessary. It must
// be called whenever the consumer's filters or Position.Watches change.
func (set *consumerSet) index(c *Consumer) {
	set.indexFilters(c)
	if len(c.indexed) > 0 && c.position.HoldsUnmatched() {
		set.watchers, c.everywhere = withConsumer(set.watchers, c), true
	}
}

// indexFilters is index for a consumer that need not see the subjects of its former filters.
func (set *consumerSet) indexFilters(c *Consumer) {
	set.unindex(c)
	c.indexed = c.position.Filters()
	for _, filter := range c.indexed {
		set.filters.Set(filter, withConsumer(set.filters.Get(filter), c))
	}
	switch {
	case !c.position.Watches():
		set.readers = withConsumer(set.readers, c)
	case len(c.indexed) == 0:
		set.watchers, c.everywhere = withConsumer(set.watchers, c), true
	}
}

func (set *consumerSet) unindex(c *Consumer) {
	set.readers = withoutConsumer(set.readers, c)
	set.watchers, c.everywhere = withoutConsumer(set.watchers, c), false
	for _, filter := range c.indexed {
		if left := withoutConsumer(set.filters.Get(filter), c); len(left) > 0 {
			set.filters.Set(filter, left)
		} else {
			set.filters.Delete(filter)
		}
	}
	c.indexed = nil
}

// watching yields the consumers that must see a new message of a subject. It may yield others too.
func (set *consumerSet) watching(subject string) iter.Seq[*Consumer] {
	return func(yield func(*Consumer) bool) { set.eachWatcher(subject, yield) }
}

// concerned yields the consumers of watching, and also those that want every message.
func (set *consumerSet) concerned(subject string) iter.Seq[*Consumer] {
	return func(yield func(*Consumer) bool) {
		if set.eachWatcher(subject, yield) {
			slices.Values(set.readers)(yield)
		}
	}
}

// mostConcerned returns an upper bound for the number of consumers that concerned yields.
func (set *consumerSet) mostConcerned() int {
	return min(len(set.readers)+len(set.watchers)+set.filters.MaxCovering(), len(set.all))
}

// eachWatcher implements watching. It returns false if yield did.
func (set *consumerSet) eachWatcher(subject string, yield func(*Consumer) bool) bool {
	if len(set.all) <= set.few {
		for _, c := range set.all {
			if c.position.Watches() && !yield(c) {
				return false
			}
		}
		return true
	}
	for _, c := range set.watchers {
		if !yield(c) {
			return false
		}
	}
	set.visit++
	for consumers := range set.filters.Covering(subject) {
		for _, c := range consumers {
			if c.everywhere || c.visit == set.visit {
				continue
			}
			if c.visit = set.visit; !yield(c) {
				return false
			}
		}
	}
	return true
}

// needed reports whether a consumer still needs a message, and the work that it took to find out.
func (set *consumerSet) needed(seq uint64, subject uint32) (needed bool, work int) {
	for i, c := range set.all {
		if c.needs(seq, subject) {
			return true, i
		}
	}
	return false, len(set.all)
}

// checkPartition rejects a consumer of a work queue if another consumer gets some of its messages.
func (set *consumerSet) checkPartition(name string, config *server.ConsumerConfig) *server.ApiError {
	filters := consumerFilters(config)
	table := wildcard.NewTable(filters)
	shared := func(filter string) bool { return table.Has(filter, wildcard.Overlapping) }
	competes := func(c *Consumer) bool {
		if c.name == name || !limitable(c.config) {
			return false
		}
		return len(c.position.Filters()) == 0 || len(filters) == 0 || slices.ContainsFunc(c.position.Filters(), shared)
	}
	if set.anyRival(filters, competes) {
		return server.NewJSConsumerWQConsumerNotUniqueError()
	}
	return nil
}

// anyRival reports whether a test holds for one of the consumers that may want the same subjects as the filters.
func (set *consumerSet) anyRival(filters []string, test func(*Consumer) bool) bool {
	if len(filters) == 0 || len(filters) > fewRivalSearches {
		return slices.ContainsFunc(set.all, test)
	}
	for _, filter := range filters {
		for consumers := range set.filters.MayOverlap(filter) {
			if slices.ContainsFunc(consumers, test) {
				return true
			}
		}
	}
	return slices.ContainsFunc(set.readers, test) || slices.ContainsFunc(set.watchers, test) // they include those without filters
}

// fewRivalSearches bounds the searches of the index for one consumer, because each may read all filters.
const fewRivalSearches = 8

// admitFilters checks that the index has space for the shapes of a consumer's filters.
func (set *consumerSet) admitFilters(config *server.ConsumerConfig) *server.ApiError {
	if set.filters.Admits(consumerFilters(config)) {
		return nil
	}
	return server.NewJSConsumerCreateError(errors.New("the filters of the stream's consumers have wildcards at too many different places"))
}

// skipPurgedSubject advances the consumers after a purge of one subject. First is the stream's first
// sequence, and firstLeft that of the subject.
func (set *consumerSet) skipPurgedSubject(subject string, first, firstLeft uint64) {
	for c := range set.concerned(subject) {
		if len(c.position.Filters()) == 0 {
			c.skipTo(first)
		}
	}
	for consumers := range set.filters.Covering(subject) {
		for _, c := range consumers {
			if len(c.position.Filters()) == 1 && c.position.Filters()[0] == subject {
				c.skipTo(firstLeft)
			} else {
				c.skipTo(first)
			}
		}
	}
}

// matchAll is Position.Match for all consumers after a restore, with one pass over the subjects.
func (set *consumerSet) matchAll(subjects *subjecttable.Table) {
	var index wildcard.Index[*Consumer]
	for _, c := range set.all {
		switch {
		case len(c.position.Filters()) == 0:
		case slices.ContainsFunc(c.position.Filters(), subjects.CoversAll):
			c.position.SetMatches(subjects.AllIDs())
		default:
			c.position.SetMatches(&idset.Set{})
			for _, filter := range c.position.Filters() {
				index.Set(filter, withConsumer(index.Get(filter), c))
			}
		}
	}
	if index.Len() == 0 {
		return
	}
	for id := range uint32(subjects.IDs()) {
		if subjects.Count(id) > 0 {
			for consumers := range index.Covering(subjects.Name(id)) {
				for _, c := range consumers {
					c.position.Matches().Add(id)
				}
			}
		}
	}
}

func withConsumer(list []*Consumer, c *Consumer) []*Consumer {
	at, _ := slices.BinarySearchFunc(list, c, compareConsumers)
	return slices.Insert(list, at, c)
}

func withoutConsumer(list []*Consumer, c *Consumer) []*Consumer {
	if at, ok := slices.BinarySearchFunc(list, c, compareConsumers); ok {
		return slices.Delete(list, at, at+1)
	}
	return list
}

func compareConsumers(a, b *Consumer) int { return cmp.Compare(a.incarnation, b.incarnation) }
