package demo

import (
	"context"
	"fmt"
	"time"

	"holdfast/internal/host/bitrot"
)

// corruptAll flips a bit on every disk, each in another message, and waits for the repairs.
func (s *story) corruptAll(ctx context.Context) error {
	for i, cfg := range s.configs {
		if err := s.stop(i); err != nil {
			return err
		}
		// A store may have a message in two parts, so the next message gets a flipped bit too.
		for _, seq := range []int{1000 + 400*i, 1001 + 400*i} {
			if _, err := bitrot.Flip(cfg.Store, fmt.Sprint("order ", seq)); err != nil {
				return err
			}
		}
	}
	began := time.Now()
	for i := range s.nodes {
		if err := s.start(i); err != nil {
			return err
		}
	}
	for i, n := range s.nodes {
		repaired := func() bool { return n.Status().Repairs.Entries > 0 && n.Status().Repairs.Waiting == 0 && s.level(i) }
		if err := s.await(ctx, s.configs[i].Name+" has repaired its store", repaired); err != nil {
			return err
		}
	}
	s.tell("%6s  bits were flipped in old messages on all three disks; each node found that after its start, and repaired\n        its messages from the others", since(began))
	return s.publish(ctx) // the client has reconnected then
}
