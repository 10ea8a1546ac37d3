package main

import (
	"context"
	"os"
	"strings"
	"time"

	"holdfast/test/servers"
)

// blackout takes all stores away from a cluster that was stopped in order, and then again with a power failure just
// after it has returned. It must return from its archives without an operator, and report a possible loss only after the
// power failure. Nothing was written in between, so every node must store what all stored before.
func (r *result) blackout(ctx context.Context, c *cluster, before string) error {
	for _, step := range []struct{ name, report string }{
		{"an orderly stop", "no acknowledged write is lost"},
		{"a power failure", "acknowledged are lost"},
	} {
		r.blackouts++
		r.say("          all stores are lost in %s", step.name)
		for _, n := range c.nodes {
			n.kill()
			if err := os.RemoveAll(n.Store); err != nil {
				return err
			}
		}
		for _, n := range c.nodes {
			if err := n.start(); err != nil {
				return err
			}
		}
		if err := c.waitWhole(ctx, wholeTime); err != nil {
			r.broken(comesBack, "not whole %v after %s: %v\n%s", wholeTime, step.name, err, c.logs(15))
			return ctx.Err()
		}
		var s servers.Status
		err := servers.Await(ctx, wholeTime, 50*time.Millisecond, func() (err error) {
			s, err = c.nodes[0].Status()
			return err
		})
		if err != nil {
			r.broken(comesBack, "no status after %s: %v", step.name, err)
		} else if last := s.Foundings[len(s.Foundings)-1]; !strings.Contains(last, "from the archive") || !strings.Contains(last, step.report) {
			r.broken(nothingLost, "after %s the cluster reports %q", step.name, last)
		}
	}
	return r.stillStores(ctx, c, before, "the blackout")
}
