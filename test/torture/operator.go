package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

// siteStatus adds the fields that an operator reads. Release 0.6 has them too.
type siteStatus struct {
	servers.Status
	Verdict          struct{ State, Title string }
	Warnings         []string
	Findings         []struct{ Cause, Remedy string }
	QuarantineExcess string `json:"quarantine_excess"`
	Archives         []struct {
		Target string
		Index  uint64
		Time   time.Time
	}
}

// problems returns each problem with its remedy.
func (s *siteStatus) problems() []string {
	all := slices.Concat(s.Alarms, s.Warnings, []string{s.Waiting, s.Shortage, s.QuarantineExcess})
	for _, f := range s.Findings {
		all = append(all, f.Cause+" → "+f.Remedy)
	}
	return slices.DeleteFunc(all, func(text string) bool { return text == "" })
}

func (n *node) siteStatus() (s siteStatus, err error) {
	err = n.Get("/status", &s)
	return s, err
}

// remedy is what the operator does on reading certain words. The groups are those of the expression.
type remedy struct {
	words *regexp.Regexp
	do    func(ctx context.Context, y *year, n *node, groups []string) error
}

// remedies is all that the operator can do. The operator knows nothing of the events.
var remedies = []remedy{
	{regexp.MustCompile(`raise (the stream's max_msg_size|that limit of the stream|the limit of the stream .*"stream READINGS: )`), func(ctx context.Context, y *year, _ *node, _ []string) error {
		return y.update(ctx, readingsStream, func(c *jetstream.StreamConfig) { c.MaxMsgSize = -1 })
	}},
	{regexp.MustCompile(`^stream "(\w+)".*raise the stream's max_msgs`), func(ctx context.Context, y *year, _ *node, groups []string) error {
		return y.update(ctx, groups[1], func(c *jetstream.StreamConfig) { c.MaxMsgs = -1 })
	}},
	{regexp.MustCompile(`delete them from their stream`), func(ctx context.Context, y *year, _ *node, _ []string) error {
		return y.purge(ctx, deadStream)
	}},
	{regexp.MustCompile("`holdfast losses --clear`"), func(ctx context.Context, y *year, n *node, _ []string) error {
		return y.onMachine(ctx, n, "losses --clear")
	}},
	{regexp.MustCompile("`holdfast (discard \\w+)` on n(\\d)"), func(ctx context.Context, y *year, _ *node, groups []string) error {
		return y.onMachine(ctx, y.nodes[groups[2][0]-'1'], groups[1])
	}},
}

// endsInTime matches the problems for which the status or status.md says that they end after a day at most.
var endsInTime = regexp.MustCompile(`has served for a day|ends (a day|at most a minute) after|some times cannot be restored|has repaired`)

// operatorPause is the least time between two rounds of remedies, in which the status shows their effect.
const operatorPause = 1500 * time.Millisecond

func (y *year) onMachine(ctx context.Context, n *node, line string) error {
	_, err := y.holdfast(ctx, n.place, n.Folder, strings.Fields(line+" --yes --monitor "+n.Address(servers.MonitorPort))...)
	return err
}

// operate follows the printed remedies until the site and the hub are Healthy, and the device is rid of its readings.
func (y *year) operate(ctx context.Context) error {
	if y.cloud != nil {
		y.cloud.isCalm.Store(true)
		defer y.cloud.isCalm.Store(false)
	}
	var acted time.Time
	var failure error
	err := patiently(ctx, func() error {
		stuck := y.device.flush()
		for _, n := range y.everyNode() {
			s, err := n.siteStatus()
			if err != nil {
				return err
			}
			if s.Verdict.State == "healthy" {
				continue
			}
			if time.Since(acted) > operatorPause {
				var hasActed bool
				hasActed, failure = y.follow(ctx, n, s.problems())
				if hasActed {
					acted = time.Now()
				}
			}
			return errors.Join(fmt.Errorf("%s says %q: %q", n.Name, s.Verdict.Title, s.problems()), failure, stuck)
		}
		return stuck
	})
	return failed(errWrongHealth, err)
}

// follow carries out the remedies of a node's problems. If there is none, it waits a day where that ends a problem.
func (y *year) follow(ctx context.Context, n *node, problems []string) (hasActed bool, err error) {
	for _, problem := range problems {
		for _, r := range remedies {
			if groups := r.words.FindStringSubmatch(problem); groups != nil {
				y.note("  the operator follows %s: %.200s", n.Name, groups[0])
				hasActed, err = true, errors.Join(err, r.do(ctx, y, n, groups))
			}
		}
	}
	if at := slices.IndexFunc(problems, endsInTime.MatchString); at >= 0 && !hasActed {
		y.note("  the operator waits a day, because %s says: %.120s", n.Name, problems[at])
		y.pass(day + time.Minute)
		return true, nil
	}
	return hasActed, err
}
