// Package edits judges the edited files of a running node. Package impact has the rules. A [Reviewer] gives them the
// node's state (running.go), and acts on their verdict:
//
//   - It refuses a harmful reload, and responds to `holdfast check` (reviewer.go).
//   - It warns in the status while the next start would fail, also if nobody has reloaded (nextstart.go).
//
// The Reviewer owns the operator's consent and that warning. Its caller runs [Reviewer.Watch], and calls no method on the event loop.
package edits

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"holdfast/internal/forecast"
	"holdfast/node/config"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/process/impact"
	"holdfast/node/process/reload"
	"holdfast/node/serving/definition"
	"holdfast/node/status/collect/peerreport"
	"holdfast/node/status/nodestatus"
)

const (
	// announceTimeout keeps a member that hangs from blocking the reloads of the others.
	announceTimeout = 15 * time.Second
	announcePause   = 100 * time.Millisecond
)

// Node is the running node.
type Node interface {
	// Visit calls look on the event loop, and waits for it.
	Visit(ctx context.Context, look func(Parts)) error
	// Predict compares definitions and accounts with the streams.
	Predict(context.Context, *definition.Candidate) (forecast.Report, error)
}

// Observer reports to the operator and to the other members.
type Observer interface {
	Beacon() *peerreport.Exchange
	SetBoot(forecast.Boot)
	SetStartWarning(text string)
}

// Record knows whether the next start would wait for its data, and says so in the status by itself.
// It also remembers that logins have protected the node's data.
type Record interface {
	Harms(next forecast.Storage) []forecast.Harm
	AllowLoss(next *config.Config)
	Reloaded(next *config.Config)
	Logins() forecast.Logins
	SetLogins(forecast.Logins)
}

// Options are what a Reviewer needs.
type Options struct {
	Config *config.Config       // as of the start
	Check  func(*config.Config) // the further checks of a reload
	Record Record
	// Refusal makes the error of a refused reload.
	Refusal  func([]forecast.Harm) error
	Node     Node
	Observer Observer
	Board    *nodestatus.Board
	Logger   *slog.Logger
}

// Reviewer judges the edits of one node. It is safe for concurrent use.
type Reviewer struct {
	options   Options
	started   *impact.Proposal
	judge     *impact.Judge
	nextStart nextStart
}

// New reads the files of the start.
func New(options Options) (*Reviewer, error) {
	started, err := impact.Describe(options.Config)
	if err != nil {
		return nil, err
	}
	file, _ := options.Config.Origin()
	r := &Reviewer{options: options, started: started, judge: impact.NewJudge(options.Config.Name, file, started)}
	r.nextStart.files, r.nextStart.versions = started.Files, versionsOf(started.Files)
	r.nextStart.store = started.Storage.Store
	r.nextStart.requests = make(chan struct{}, 1)
	return r, nil
}

// Weigh describes the files of a configuration, and has a node compare them with itself. It then makes the trials that need
// the secrets in those files.
func Weigh(cfg *config.Config, compare func(*impact.Proposal) (impact.Verdict, error)) (*impact.Proposal, impact.Verdict, error) {
	proposal, err := locate(cfg)
	if err != nil {
		return nil, impact.Verdict{}, err
	}
	proposal.Definitions, err = natsembed.Candidate(cfg)
	if err != nil {
		return nil, impact.Verdict{}, err
	}
	verdict, err := compare(proposal)
	if verdict.HasNewBucket {
		verdict.Harms = append(verdict.Harms, impact.TryBucket(cfg, !verdict.HadBucket)...)
	}
	if verdict.HasNewUplink {
		verdict.Harms = append(verdict.Harms, impact.TryUplink(cfg, verdict.Hubs)...)
	}
	proposal.Definitions = nil // the node keeps the proposal
	return proposal, verdict, err
}

func locate(cfg *config.Config) (*impact.Proposal, error) {
	proposal, err := impact.Describe(cfg)
	if err == nil {
		file, _ := cfg.Origin()
		proposal.Locate(file)
	}
	return proposal, err
}

// Origin says how the node has read its configuration.
func (r *Reviewer) Origin() impact.Origin {
	file, overrides := r.options.Config.Origin()
	return impact.Origin{File: file, Overrides: overrides}
}

// Compare judges a located proposal. It fails while the node starts.
func (r *Reviewer) Compare(ctx context.Context, proposal *impact.Proposal) (impact.Verdict, error) {
	verdict, _, err := r.compare(ctx, proposal)
	return verdict, err
}

// compare also returns the obstacle for the status. That leaves out the harms of the Record, which has its own warning.
func (r *Reviewer) compare(ctx context.Context, proposal *impact.Proposal) (impact.Verdict, obstacle, error) {
	running, err := r.running(ctx, proposal)
	if err != nil {
		return impact.Verdict{}, obstacle{}, err
	}
	verdict := r.judge.Compare(proposal, running)
	found := obstacleOf(verdict)
	verdict.Harms = append(verdict.Harms, r.options.Record.Harms(proposal.Storage)...)
	return verdict, found, nil
}

// AllowReload lets the next reload pass with the harms that the node's files have now. A start still waits for missing data.
func (r *Reviewer) AllowReload() error {
	_, err := r.allow()
	return err
}

// AllowLoss is AllowReload, and also lets the node start empty in the new directories of these files.
func (r *Reviewer) AllowLoss() error {
	next, err := r.allow()
	if err == nil {
		r.options.Record.AllowLoss(next)
	}
	return err
}

func (r *Reviewer) allow() (*config.Config, error) {
	next, err := r.options.Config.Reread(r.options.Check)
	if err != nil {
		return nil, err
	}
	proposal, verdict, err := Weigh(next, func(proposal *impact.Proposal) (impact.Verdict, error) {
		return r.Compare(context.Background(), proposal)
	})
	if err != nil {
		return nil, err
	}
	r.judge.Allow(verdict.Harms)
	// The consent counts at once, because some edits need a restart, and their reload fails.
	logins := r.options.Record.Logins()
	logins.HadUsers = logins.HadUsers && !r.judge.Opens(proposal)
	if listeners := proposal.Entrances.Guard.Listeners; logins.Listeners.OpenedBy(listeners) != nil {
		logins.Listeners = listeners
	}
	r.options.Record.SetLogins(logins)
	return next, nil
}

// Prepare is the step of a reload that refuses harmful files.
func (r *Reviewer) Prepare(next *config.Config) (reload.Change, error) {
	var found obstacle
	proposal, verdict, err := Weigh(next, func(proposal *impact.Proposal) (verdict impact.Verdict, err error) {
		r.announceBoot(proposal)
		verdict, found, err = r.compare(context.Background(), proposal)
		return verdict, err
	})
	refused, others := verdict.Refused()
	if err == nil && len(refused) > 0 {
		err = r.options.Refusal(refused)
	}
	if err != nil {
		r.publishBoot()
		return reload.Change{}, err
	}
	change := reload.Change{Apply: func() error {
		r.judge.Applied(proposal)
		r.options.Record.Reloaded(next)
		r.noteUsers(proposal)
		r.publishBoot()
		r.noteReload(proposal, found)
		return nil
	}}
	if verdict.HasNewMeshAuthority {
		change.RestartKeys = []string{"cluster.tls.ca"}
	}
	for _, h := range others {
		change.Warnings = append(change.Warnings, h.String())
	}
	return change, nil
}

// Started notes that the node admits clients with the files of its start. No reload may precede it.
func (r *Reviewer) Started() { r.noteUsers(r.started) }

func (r *Reviewer) noteUsers(applied *impact.Proposal) {
	guard, logins := applied.Entrances.Guard, r.options.Record.Logins()
	if guard.HasUsers || guard.IsOpenOnPurpose {
		logins.HadUsers = guard.HasUsers
	}
	if isLocked := logins.Listeners.OpenedBy(guard.Listeners) != nil; !isLocked {
		logins.Listeners = logins.Listeners.With(guard.Listeners)
	}
	r.options.Record.SetLogins(logins)
}

func (r *Reviewer) publishBoot() { r.options.Observer.SetBoot(r.judge.NextBoot()) }

// announceBoot tells the other members of files with which a boot leaves this one less, and waits until they have heard.
// So of two members that reload at once, at least one knows of the other's files.
func (r *Reviewer) announceBoot(proposal *impact.Proposal) {
	present := r.judge.NextBoot()
	boot := present.Worst(r.judge.BootWith(proposal))
	if boot == present {
		return
	}
	r.options.Observer.SetBoot(boot)
	hasNotHeard := func(m nodestatus.MemberStatus) bool {
		report, _ := r.options.Observer.Beacon().Of(m.Name)
		heard, isKnown := report.HeardBoots[r.options.Config.Name]
		return report.Boot != nil && (!isKnown || heard != boot) // a member that is down has no Boot
	}
	deadline := time.Now().Add(announceTimeout)
	for slices.ContainsFunc(r.options.Board.Status().Members, hasNotHeard) && time.Now().Before(deadline) {
		time.Sleep(announcePause)
	}
}
