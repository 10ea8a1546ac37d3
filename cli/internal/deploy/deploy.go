package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/cli/internal/deploy/release"
	"holdfast/cli/internal/site"
	"holdfast/internal/host/printable"
	"holdfast/internal/sites/hubtrust"
)

// Options are the operator's choices.
type Options struct {
	Directory string   // of the site
	User      string   // for ssh; "" leaves the choice to ssh
	Via       string   // the directory of the hub whose uplinks carry ssh; "" connects directly
	Packages  []string // files of `make dist`
	Version   string   // of this program
	// KeepRelease leaves each machine its program, even if this one is later.
	KeepRelease bool

	DryRun    bool // check and show the plan, and change nothing
	AllowLoss bool // carry out a plan that hides or deletes messages, or cuts clients off
	Fetch     bool // copy what the directory has not seen into it, and change no machine
	Overwrite bool // replace edited files
	TakeOver  bool // also replace deployments that the directory does not know
	// From is the ssh address of the machine at which a fetch begins, and whose files count if machines differ.
	From string

	// Without names the invited sites that the deployment of a hub may cut off.
	Without []string
	// CutOffSites returns the invited sites whose reports do not clear a change of their hub. It may be nil.
	CutOffSites func(hub *site.Site, change hubtrust.Change) (SiteReasons, error)

	// Restore reads the data with which empty machines start, and reports its progress. It may be nil.
	Restore func(context.Context, io.Writer) (*Data, error)

	// Timeout bounds each wait for the nodes.
	Timeout time.Duration
	// Soak is how long a site must stay healthy with a change that other sites are waiting for.
	Soak time.Duration
	// Confirm shows the plan and asks.
	Confirm func(plan string) bool
	Out     io.Writer

	unattended    bool // ssh must not ask on the terminal, because other sites use it too
	defersRelease bool // the plan is only shown, so no release is uploaded for it
}

var errDeclined = errors.New("not confirmed; nothing was changed")

// Run deploys a site. If a machine is unreachable, it deploys to the others and then returns an error.
func Run(ctx context.Context, options Options) error {
	releases, err := openReleases(options)
	if err != nil {
		return err
	}
	options.Out = &terminal{out: options.Out}
	err = run(ctx, options, releases, connectBySSH(options))
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return errors.New("interrupted; run the command again to continue, or the machines take an unconfirmed change back by themselves")
	}
	return errors.New(printable.Text(err.Error()))
}

func run(ctx context.Context, options Options, releases []*plan.Release, connect connector) error {
	if options.Fetch {
		return fetch(ctx, options, connect)
	}
	d, err := makePlan(ctx, options, releases, connect)
	if err != nil {
		return err
	}
	defer d.machines.close()
	objection := d.objection()
	if objection != nil || options.DryRun || d.empty() {
		fmt.Fprintln(options.Out, d)
	} else if !confirmed(ctx, options.Confirm, printable.Text(d.String())) {
		return errDeclined
	}
	if objection != nil {
		return objection
	}
	if options.DryRun {
		_, broken := d.plan.UnwrittenArchives(d.plan.Observed())
		return errors.Join(plan.Unapplied(d.plan.Outlook.Report), absence(d.plan), oldFaults(d.plan, broken))
	}
	return d.carryOut(ctx)
}

func openReleases(options Options) (releases []*plan.Release, err error) {
	for _, file := range options.Packages {
		r, err := release.Open(file)
		if err != nil {
			return nil, fmt.Errorf("--package: %w", err)
		}
		releases = append(releases, r)
	}
	own, err := release.Own(options.Version)
	if own != nil {
		releases = append(releases, own)
	}
	return releases, err
}

// confirmed asks, and lets an interrupt end the question.
func confirmed(ctx context.Context, confirm func(string) bool, text string) bool {
	answer := make(chan bool, 1)
	go func() { answer <- confirm(text) }()
	select {
	case yes := <-answer:
		return yes
	case <-ctx.Done():
		return false
	}
}

// absence returns an error if a member that stays is unreachable.
func absence(p *plan.Plan) error {
	var absent []error
	for _, a := range p.Absent {
		if !a.Member.Leaving {
			absent = append(absent, errors.New(a.String()))
		}
	}
	return errors.Join(absent...)
}

// terminal prints text that may come from a machine. It is safe for concurrent use.
type terminal struct {
	mu  sync.Mutex
	out io.Writer
}

func (t *terminal) Write(text []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, err := io.WriteString(t.out, printable.Text(string(text)))
	return len(text), err
}
