package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"holdfast/cli/internal/deploy/bundle"
	"holdfast/cli/internal/deploy/plan"
)

// delivery brings one bundle to the machines that need it. It crosses the uplink once, and the machines pass it on.
type delivery struct {
	bundle   *bundle.Bundle
	changes  []*plan.Change
	machines machines
	out      io.Writer
}

// deliver brings the releases that a plan has deferred to their machines, which must then check them.
func deliver(ctx context.Context, p *plan.Plan, machines machines, out io.Writer) error {
	var deliveries []*delivery
	for _, c := range p.Changes {
		if c.Delivery != plan.Deferred {
			continue
		}
		b, err := bundle.Of(c)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(deliveries, func(d *delivery) bool { return d.bundle == b })
		if i < 0 {
			i, deliveries = len(deliveries), append(deliveries, &delivery{bundle: b, machines: machines, out: out})
		}
		deliveries[i].changes = append(deliveries[i].changes, c)
	}
	for _, d := range deliveries {
		if err := d.run(ctx); err != nil {
			return fmt.Errorf("no machine was changed, and the next run continues the upload:\n%w", err)
		}
		for _, c := range d.changes {
			c.Delivery = plan.Delivered
		}
	}
	return nil
}

func (d *delivery) run(ctx context.Context) error {
	sizes := make([]int, len(d.changes))
	err := concurrently(d.changes, func(i int, c *plan.Change) (err error) {
		sizes[i], err = d.machines[c.Member.Name].Received(ctx, d.bundle)
		return on(c.Member, err)
	})
	if err != nil {
		return err
	}
	source := d.changes[slices.Index(sizes, slices.Max(sizes))]
	var lacking []*plan.Change
	for i, c := range d.changes {
		if c != source && sizes[i] < len(d.bundle.Content) {
			lacking = append(lacking, c)
		}
	}
	if slices.Max(sizes) < len(d.bundle.Content) {
		if err := d.send(ctx, source); err != nil {
			return err
		}
	}
	for _, c := range d.passOn(ctx, source, lacking) {
		if err := d.send(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// send reports the start of an upload, and each tenth.
func (d *delivery) send(ctx context.Context, c *plan.Change) error {
	total, reported := len(d.bundle.Content), -1
	return on(c.Member, d.machines[c.Member.Name].Send(ctx, d.bundle, func(size int) {
		if tenths := int(10 * int64(size) / int64(total)); tenths > reported {
			reported = tenths
			fmt.Fprintf(d.out, "%s: has %.1f of %.1f MB of holdfast %s\n", c.Member.Name, float64(size)/1e6, float64(total)/1e6, c.Release.Name)
		}
	}))
}

var errNotOffered = errors.New("the release was not offered")

// passOn has the machines fetch the bundle from the source, and returns those that still lack it.
func (d *delivery) passOn(ctx context.Context, source *plan.Change, changes []*plan.Change) (lacking []*plan.Change) {
	if len(changes) == 0 {
		return nil
	}
	problems := slices.Repeat([]error{errNotOffered}, len(changes))
	offerErr := d.machines[source.Member.Name].Offer(ctx, d.bundle, func() {
		_ = concurrently(changes, func(i int, c *plan.Change) error {
			if problems[i] != nil { // the offer is repeated after a lost connection
				problems[i] = d.machines[c.Member.Name].Fetch(ctx, d.bundle, source.Member.Host)
			}
			return nil
		})
	})
	for i, c := range changes {
		if problems[i] == nil {
			fmt.Fprintf(d.out, "%s: has copied the release from %s\n", c.Member.Name, source.Member.Name)
			continue
		}
		fmt.Fprintf(d.out, "%s: the release crosses the uplink again, because the copy from port %s of %s has failed: %v\n",
			c.Member.Name, bundle.Port, source.Member.Name, cmp.Or(offerErr, problems[i]))
		lacking = append(lacking, c)
	}
	return lacking
}
