package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"holdfast/test/servers"
)

const month = 30 * day

// year is the life of one site. Its events are a function of the seed, but their timing is not.
type year struct {
	*site
	*applications
	random    *rand.Rand // for the choices within events
	plan      *plan
	tormentor *tormentor

	// bootError is how wrong the date of a machine is that boots now.
	bootError time.Duration
	// withoutArchive is the node that may be unable to write archive.dir now, or nil.
	withoutArchive *node
	// risks are the times in which the site may lose acknowledged messages, if it reports that.
	risks []span
	// hasFounded is true if the operator has accepted such a loss in this month, with `holdfast found` or a restore.
	hasFounded bool
	// settled has the IDs of the messages that the status has reported as lost, or as dead letters.
	settled map[string]bool
}

// calendar deals the events and circumstances of each month. Each returns only after all others of its deck.
type calendar struct {
	random *rand.Rand
	decks  map[int][]int // by the subject of circumstances, and -1 for events
}

func newCalendar(seed uint64) *calendar {
	return &calendar{random: rand.New(rand.NewPCG(seed, 12)), decks: map[int][]int{}}
}

func (c *calendar) deal(deck, size int) int {
	if len(c.decks[deck]) == 0 {
		c.decks[deck] = c.random.Perm(size)
	}
	card := c.decks[deck][0]
	c.decks[deck] = c.decks[deck][1:]
	return card
}

// monthPlan is what happens in one month. timeLayout is the form in which the operator types the time of its restore.
type monthPlan struct {
	event         event
	circumstances []circumstance
	timeLayout    string
}

func (c *calendar) next() monthPlan {
	const blanks = 2 // cards of each subject without a circumstance
	p := monthPlan{event: events[c.deal(-1, len(events))], timeLayout: time.RFC3339}
	for subject, all := range circumstances {
		if card := c.deal(subject, len(all)+blanks); card < len(all) {
			p.circumstances = append(p.circumstances, all[card])
		}
	}
	if c.random.IntN(6) == 0 {
		p.timeLayout = time.DateTime + " UTC"
	}
	return p
}

func (p monthPlan) String() string {
	names := []string{p.event.name}
	for _, c := range p.circumstances {
		names = append(names, c.name)
	}
	return strings.Join(names, "; ")
}

// planYear returns the months of a run. An upgrade adds two for the site at the start, and one for the hub in the middle.
func (o *options) planYear() []monthPlan {
	calendar := newCalendar(o.seed)
	var months []monthPlan
	for range o.months {
		months = append(months, calendar.next())
	}
	if o.from == "" {
		return months
	}
	only := func(e event) monthPlan { return monthPlan{event: e, timeLayout: time.RFC3339} }
	months = slices.Insert(months, len(months)/2, only(hubUpgrade))
	return slices.Insert(months, 0, only(abandonedUpgrade), only(finalizedUpgrade))
}

// liveYear runs a site for some months, and returns the exit code. It ends at the first promise that is broken.
func (o *options) liveYear(ctx context.Context, folder string) (code int, err error) {
	programs := programs(folder, servers.Targets[0])
	if o.from == "" {
		programs = programs[:olderBuild]
	}
	folder, err = os.MkdirTemp(folder, "site-")
	if err != nil {
		return 0, err
	}
	c, err := newCluster(folder, servers.Targets[0], programs, 3, true, o.inFiles)
	if err != nil {
		return 0, err
	}
	s := &site{cluster: c, program: programs[len(programs)-1], inRAM: !o.inFiles}
	defer func() {
		s.close()
		err = errors.Join(err, c.end(), c.keepLogs(o.logs))
		if s.hub != nil {
			err = errors.Join(err, s.hub.keepLogs(o.logs))
		}
	}()
	if o.from == "" && o.previous == "" { // an older build refuses the table
		serving, endCloud := context.WithCancel(ctx)
		defer endCloud()
		if err := c.startCloud(serving, "ledger/#"); err != nil {
			return 0, err
		}
	}
	if err := s.start(ctx); err != nil {
		return 0, fmt.Errorf("the site did not start: %w", err)
	}
	s.program = programs[presentBuild]
	began := time.Now()
	now := func() time.Duration { return time.Since(began) }
	y := &year{site: s, random: rand.New(rand.NewPCG(o.seed, 13)), plan: newPlan(o.seed, len(c.nodes), true, true), settled: map[string]bool{}}
	y.tormentor = &tormentor{cluster: c, conditions: newConditions(len(c.nodes), now), now: now, leader: y.leadingNode, say: sayLine}
	y.applications, err = startApplications(ctx, s, now)
	if err != nil {
		return 0, err
	}
	err = y.operate(ctx)
	for i, plan := range o.planYear() {
		if err != nil {
			break
		}
		y.note("month %d of seed %d: %v", i+1, o.seed, plan)
		err = y.live(ctx, plan)
	}
	isBroken := slices.ContainsFunc(promises, func(promise error) bool { return errors.Is(err, promise) })
	switch {
	case err == nil:
		ofMQTT := y.readings.acknowledged() + y.gauges.acknowledged()
		y.note("all promises are kept; %d messages of NATS, %d of MQTT and %d wills were acknowledged",
			y.ledger.acknowledged()+y.work.acknowledged()+y.settings.acknowledged(), ofMQTT, len(y.gauge.wills.all()))
	case ctx.Err() != nil:
		return 0, ctx.Err()
	case isBroken:
		sayLine("%s", c.logs(10))
		y.note("%v", err) // last, because the end of an output is kept best
		return 1, nil
	}
	return 0, err
}

// live goes through one month, from Healthy to Healthy.
func (y *year) live(ctx context.Context, plan monthPlan) error {
	moment, err := y.chooseMoment(ctx)
	if err != nil {
		return err
	}
	if err := y.endure(ctx, plan); err != nil {
		return err
	}
	y.note("  the site has returned")
	if err := y.audit(ctx); err != nil {
		return err
	}
	y.note("  the ledger is right")
	if err := y.auditBucket(ctx, moment, plan.timeLayout); err != nil {
		return err
	}
	if err := y.operate(ctx); err != nil {
		return err
	}
	if err := y.rehearse(ctx, y.anyNode()); err != nil {
		return err
	}
	y.pass(month - week)
	return y.operate(ctx)
}

// endure lets the clients publish through the month's event, and ends its circumstances.
func (y *year) endure(ctx context.Context, plan monthPlan) error {
	if err := y.gauge.retainSetpoint(ctx); err != nil {
		return failed(errWrongHealth, fmt.Errorf("the gauge cannot publish: %w", err))
	}
	var ends []func() error
	for _, c := range plan.circumstances {
		end, err := c.begin(y, ctx)
		if err != nil {
			return err
		}
		if end != nil {
			ends = append(ends, end)
		}
	}
	y.publish(ctx)
	defer y.stopPublishing()
	if err := y.awaitService(ctx); err != nil {
		return err
	}
	servers.Wait(ctx, y.upTo(time.Second))
	if err := y.mayRehearse(ctx); err != nil {
		return err
	}
	if err := plan.event.happen(y, ctx); err != nil {
		return err
	}
	if err := y.awaitService(ctx); err != nil {
		return err
	}
	for i := range y.risks {
		y.risks[i].to = min(y.risks[i].to, y.now())
	}
	for _, end := range slices.Backward(ends) {
		if err := end(); err != nil {
			return err
		}
	}
	return nil
}

// awaitService waits until the cluster is whole, and each publisher has got a new acknowledgement.
func (y *year) awaitService(ctx context.Context) error {
	err := y.waitWhole(ctx, wholeTime)
	if err != nil {
		return failed(errNoReturn, err)
	}
	since := y.now()
	return failed(errNoReturn, patiently(ctx, func() error {
		if names := slices.Concat(y.ledger.unanswered(since), y.work.unanswered(since), y.settings.unanswered(since)); len(names) > 0 {
			return fmt.Errorf("nothing is acknowledged to %s", strings.Join(names, ", "))
		}
		return nil
	}))
}

func (y *year) note(format string, args ...any) {
	sayLine("%8.3f  %s", y.now().Seconds(), fmt.Sprintf(format, args...))
}

func (y *year) anyNode() *node { return y.nodes[y.random.IntN(len(y.nodes))] }

func (y *year) upTo(d time.Duration) time.Duration { return time.Duration(y.random.Int64N(int64(d))) }

// leadingNode returns the number of the node that says that it leads, or 0.
func (y *year) leadingNode() int {
	return max(0, slices.IndexFunc(y.nodes, func(n *node) bool {
		s, _ := n.Status() // a node that does not respond does not lead
		return s.Role == "leader"
	}))
}
