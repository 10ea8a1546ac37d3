package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/host/bitrot"
	"holdfast/test/servers"
)

// rotting stops all nodes, flips a bit in another old message on each, and starts them again. So no store is
// intact, but a majority has a good copy of every message.
func (t *tormentor) rotting(ctx context.Context, r *record) (err error) {
	nodes := t.cluster.nodes
	var stores, flipped []string
	t.set(t.conditions.down, nodes, 1)
	old := t.ledger.olderHalf()
	for i, n := range nodes {
		stores = append(stores, t.identity(n))
		stopErr := n.stop()
		seq, flipErr := rotOne(n.Store, old[i*len(old)/len(nodes):(i+1)*len(old)/len(nodes)])
		flipped, err = append(flipped, fmt.Sprintf("%s: message %d", n.Name, seq)), errors.Join(err, stopErr, flipErr)
	}
	for _, n := range nodes {
		err = errors.Join(err, n.start())
	}
	t.set(t.conditions.down, nodes, -1)
	r.what, r.ended, r.from = strings.Join(flipped, ", "), t.now(), -1
	if err = errors.Join(err, t.cluster.waitWhole(ctx, t.cluster.patience())); err != nil || !t.cluster.isHoldfast() {
		return ignoreEnd(ctx, err)
	}
	for i, n := range nodes {
		err = errors.Join(err, awaitRepair(ctx, n, stores[i]))
	}
	return ignoreEnd(ctx, err)
}

// awaitRepair waits until a node that has just started has checked and repaired the store that it had.
func awaitRepair(ctx context.Context, n *node, store string) error {
	return servers.Await(ctx, foundTime, healthPause, func() error {
		s, err := n.Status()
		// The flipped bit may be in an unused copy of the message. Then two rounds find nothing.
		if err == nil && (s.Store != store || s.Repairs.Waiting > 0 || s.Repairs.Entries == 0 && s.ScrubRounds < 2) {
			err = fmt.Errorf("%s had the store %s, and has %s with the repairs %+v", n.Name, store, s.Store, s.Repairs)
		}
		return err
	})
}

// rotOne corrupts the first of some messages that it finds in a store, and returns its sequence, or 0.
func rotOne(store string, messages []sent) (uint64, error) {
	const attempts = 10
	for _, m := range messages[:min(len(messages), attempts)] {
		if places, err := bitrot.Flip(store, string(payload(m.id)[:len(m.id)+8])); places > 0 || err != nil {
			return m.seq, err
		}
	}
	return 0, nil
}

// olderHalf returns the older half of the acknowledged messages, in their order.
func (h *history) olderHalf() (all []sent) {
	for _, p := range h.publishers {
		all = append(all, p.all()...)
	}
	all = slices.DeleteFunc(all, func(m sent) bool { return m.seq == 0 })
	slices.SortFunc(all, func(a, b sent) int { return cmp.Compare(a.seq, b.seq) })
	return all[:len(all)/2]
}
