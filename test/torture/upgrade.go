package main

import (
	"context"
	"errors"
	"time"
)

// These are the builds of a year that begins with an upgrade.
const (
	presentBuild = 0
	olderBuild   = 1
)

// These events happen at a site that an older release has set up. They have no circumstances, because that release has
// faults of its own in some of them.
var (
	abandonedUpgrade = event{"an upgrade is interrupted by an orderly stop, completed and taken back", (*year).upgradeAndGoBack}
	finalizedUpgrade = event{"an upgrade is finalized", (*year).upgradeAndFinalize}
	hubUpgrade       = event{"the hub is upgraded", func(y *year, ctx context.Context) error {
		return y.restartWith(ctx, presentBuild, y.hub.nodes...)
	}}
)

func (y *year) upgradeAndGoBack(ctx context.Context) error {
	if err := y.restartWith(ctx, presentBuild, y.nodes[:1+y.random.IntN(2)]...); err != nil {
		return err
	}
	if err := y.outage(ctx, y.shutDown, time.Hour); err != nil {
		return err
	}
	if err := y.awaitService(ctx); err != nil {
		return err
	}
	if err := y.restartWith(ctx, presentBuild, y.nodes...); err != nil {
		return err
	}
	return y.restartWith(ctx, olderBuild, y.nodes...)
}

func (y *year) upgradeAndFinalize(ctx context.Context) error {
	if err := y.restartWith(ctx, presentBuild, y.nodes...); err != nil {
		return err
	}
	y.programs = y.programs[:olderBuild] // later rolling restarts must not go back
	return failed(errNoReturn, y.onMachine(ctx, y.anyNode(), "upgrade --finalize"))
}

// restartWith restarts nodes of the site or the hub with a build, one after the other.
func (y *year) restartWith(ctx context.Context, build int, nodes ...*node) error {
	for _, n := range nodes {
		err := n.stop()
		n.build = build
		err = errors.Join(err, n.start(), n.cluster.waitWhole(ctx, wholeTime))
		if err != nil {
			return failed(errNoReturn, err)
		}
	}
	return nil
}
