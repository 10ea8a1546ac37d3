package demo

import (
	"context"
	"errors"
	"os"
	"time"
)

// blackout stops all nodes and wipes their stores, as a shutdown of machines with RAM disks does.
func (s *story) blackout(ctx context.Context) error {
	for i, cfg := range s.configs {
		if err := errors.Join(s.stop(i), os.RemoveAll(cfg.Store)); err != nil {
			return err
		}
	}
	began := time.Now()
	for i := range s.nodes {
		if err := s.start(i); err != nil {
			return err
		}
	}
	if err := s.await(ctx, "the cluster returns from its archives", s.whole); err != nil {
		return err
	}
	foundings := s.nodes[0].Status().Foundings
	s.tell("%6s  all three nodes were shut down and lost their stores, as on RAM disks; they returned from their archives:\n        %s",
		since(began), foundings[len(foundings)-1])
	return s.publish(ctx) // the client has reconnected then
}
