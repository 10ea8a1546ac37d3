package definition

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/forecast"
	"holdfast/node/machine"
	"holdfast/node/serving/streamcheck"
)

// Forecast makes the report of `holdfast definitions --diff`. Only Add looks at the state, so another goroutine may
// call Report.
type Forecast struct {
	accounts map[string]AccountLimits
	entries  []*entry
	existing map[string][]listedStream // of the accounts in which something changes
	level    int
}

// AccountLimits are the limits of an account with JetStream.
type AccountLimits struct {
	Configs machine.Limits
	Totals  *machine.AccountLimits // nil: those that the state has
}

// entry is the forecast for one definition.
type entry struct {
	Definition
	headline, details string
	removes, stored   string // the key by which the edit removes messages, and their amount
	cause             forecast.Cause
	keys              []string // that change
	overlaps          string   // the stream that has one of its subjects, or ""
	subjects          []string // of a pending stream
	dropped           []droppedSubject
	pending           bool // a reload would try to create or update the object
	refused           bool
	exists            bool
	inForce           bool // the object equals the definition
}

// Add compares a definition with the state. Limits is nil if the account is not served. A stream must come
// before its consumers.
func (f *Forecast) Add(m *machine.Machine, d *Definition, limits *AccountLimits) {
	e := &entry{Definition: *d, exists: Stored(m, d.ObjectName) != nil}
	f.entries = append(f.entries, e)
	if limits == nil { // a JWT needs a running cluster, so this is no refusal that stops a deployment
		e.headline = Plan(m, d, nil).Problem
		return
	}
	step, title := Plan(m, d, &limits.Configs), Title(d.ObjectName)
	switch a := step.Action; {
	case a == Create, a == Deleted, a == Wait && d.Consumer != "" && !e.exists:
		e.headline, e.pending, e.cause = "create "+title, true, forecast.Create
	case a == Update, a == Refuse && len(step.Changes) == 0 && f.changesStreamOf(d): // the stream's new limits may allow it
		e.headline, e.pending, e.cause = "update "+title, true, forecast.Update
	case a == Wait:
		e.headline = title + " waits for the end of a restore or a migration"
	case a == Drift:
		e.headline, e.cause = "drift: "+title+" stays as it is until its definition is edited", forecast.Drift
	case a == Refuse:
		e.headline, e.refused = step.Problem, true
		if step.Removes != "" {
			e.cause = forecast.Lowering
		}
	}
	e.inForce = step.Action == InForce || step.Action == Record
	e.describe(m, step, limits.Configs)
	if e.pending {
		f.keepAccount(m, d.Account, *limits)
	}
}

func (f *Forecast) changesStreamOf(d *Definition) bool {
	return d.Consumer != "" && f.changesStream(d.Account, d.Stream)
}

func (f *Forecast) changesStream(account, name string) bool {
	stream := machine.ObjectName{Account: account, Stream: name}
	return slices.ContainsFunc(f.entries, func(e *entry) bool { return e.pending && e.ObjectName == stream })
}

func (e *entry) describe(m *machine.Machine, step Step, limits machine.Limits) {
	account := m.Account(e.Account)
	for _, c := range step.Changes {
		e.details += fmt.Sprintf("\n  %s: %s -> %s", c.Key, c.From, c.To)
		e.keys = append(e.keys, c.Key)
	}
	if len(step.Reapply) > 0 {
		e.details += "\n  and its declared consumers get their definitions again, without the removed limit"
	}
	if step.Removes != "" {
		state := account.Stream(e.Stream).State()
		e.removes = step.Removes
		e.stored = fmt.Sprintf("the stream has %s, the oldest from %s", streamcheck.Amount(state.Msgs, state.Bytes), state.FirstTime.UTC().Format(time.RFC3339))
	}
	if config, err := e.streamConfig(limits); err == nil && e.pending && e.Consumer == "" {
		e.subjects, e.dropped = config.Subjects, droppedSubjects(account.Stream(e.Stream), config.Subjects)
		if overlap, other := findOverlap(account, config); overlap != "" {
			e.details += "\n  but not while " + overlap
			e.overlaps = other
		}
	}
}

// keepAccount notes the configurations of an account. The machine never changes one in place.
func (f *Forecast) keepAccount(m *machine.Machine, name string, limits AccountLimits) {
	if _, kept := f.accounts[name]; kept {
		return
	}
	if f.accounts == nil {
		f.accounts, f.existing, f.level = map[string]AccountLimits{}, map[string][]listedStream{}, m.Level()
	}
	account := m.Account(name)
	if limits.Totals == nil {
		limits.Totals = new(account.Limits())
	}
	f.accounts[name] = limits
	for _, s := range account.Streams() {
		listed := listedStream{config: s.Config()}
		for _, c := range s.Consumers() {
			listed.consumers = append(listed.consumers, c.Config())
		}
		f.existing[name] = append(f.existing[name], listed)
	}
}

// Report returns the forecast. Its text has the entries in the order of the definitions.
func (f *Forecast) Report() (r forecast.Report) {
	for name, limits := range f.accounts {
		f.rehearse(name, limits)
	}
	var text strings.Builder
	var blocked []forecast.Entry
	for _, e := range f.entries {
		if e.headline == "" {
			continue
		}
		effect := forecast.Entry{Text: e.headline + e.details, Cause: e.cause}
		switch {
		case e.pending:
			effect.Object, effect.Keys = e.ShortTitle(), e.keys
			r.Pending = append(r.Pending, effect)
		case e.refused:
			if e.stored != "" {
				effect.Amount = "\n  " + e.stored
			}
			r.Refused = append(r.Refused, effect)
		default:
			r.Differing = append(r.Differing, effect)
		}
		fmt.Fprintln(&text, effect)
		if e.pending && e.removes != "" {
			loss := forecast.Entry{Text: fmt.Sprintf("the new %s of %s removes messages%s", e.removes, Title(e.ObjectName), whenRemoved(e.removes)), Amount: ": " + e.stored}
			loss.Object = e.ShortTitle()
			r.Removing = append(r.Removing, loss)
			fmt.Fprintln(&text, "loss:", loss)
		}
		for _, unstored := range f.unstored(e) {
			r.Unstored = append(r.Unstored, unstored)
			fmt.Fprintln(&text, "warning:", unstored)
		}
		if e.pending && e.overlaps != "" && !f.changesStream(e.Account, e.overlaps) {
			blocked = append(blocked, effect.Blocked())
		}
	}
	r.Text, r.Refused = text.String(), append(r.Refused, blocked...)
	r.Leftover = f.leftoverShrinks()
	return r
}

// leftoverShrinks names each allow_shrink that has done its work. It judges a stream together with its consumers, because the
// consumer of a site has no table of its own, and inherits the key.
func (f *Forecast) leftoverShrinks() (leftover []forecast.Entry) {
	streamOf := func(e *entry) machine.ObjectName { return machine.ObjectName{Account: e.Account, Stream: e.Stream} }
	needed, named := map[machine.ObjectName]bool{}, map[machine.ObjectName]bool{}
	for _, e := range f.entries {
		if e.AllowShrink && !e.inForce {
			needed[streamOf(e)] = true
		}
	}
	for _, e := range f.entries {
		if e.AllowShrink && !needed[streamOf(e)] && !named[streamOf(e)] {
			named[e.ObjectName] = true
			text := "the allow_shrink of " + Title(e.ObjectName) + " has done its work; remove it, because a start obeys it without a check"
			leftover = append(leftover, forecast.Entry{Text: text})
		}
	}
	return leftover
}

// rehearse finds the refusals that depend on the other objects of an account. Like the leader, it tries a refused
// definition again after another was applied.
func (f *Forecast) rehearse(account string, limits AccountLimits) {
	r := rehearseOn(f.existing[account], limits, f.level)
	waiting := slices.DeleteFunc(slices.Clone(f.entries), func(e *entry) bool {
		uncopied := e.exists && Stored(r.machine, machine.ObjectName{Stream: e.Stream, Consumer: e.Consumer}) == nil
		return !e.pending || e.Account != account || uncopied
	})
	slices.SortStableFunc(waiting, func(a, b *entry) int { return Compare(a.Definition, b.Definition) })
	refusals := map[*entry]*server.ApiError{}
	for before := len(waiting) + 1; len(waiting) < before; {
		before = len(waiting)
		waiting = slices.DeleteFunc(waiting, func(e *entry) bool {
			if e.Consumer != "" && r.machine.Stream(e.Stream) == nil {
				return false // it waits for its stream
			}
			refusals[e] = r.define(&e.Definition)
			return refusals[e] == nil
		})
	}
	for _, e := range waiting {
		if refusal := refusals[e]; refusal != nil {
			e.headline, e.pending, e.refused = e.Refused(refusal).Problem, false, true
			e.cause, e.stored = "", ""
		}
	}
}
