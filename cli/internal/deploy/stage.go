package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/forecast"
	"holdfast/internal/health"
)

// stage uploads the files of a plan, checks them on the machines, and gives the plan its outlook. It installs nothing,
// and returns the notes and warnings of the checks.
func stage(ctx context.Context, p *plan.Plan, machines machines) (notes string, err error) {
	printed := make([]string, len(p.Changes))
	err = concurrently(p.Changes, func(i int, c *plan.Change) (err error) {
		printed[i], err = machines[c.Member.Name].Check(ctx, c)
		if err != nil && c.Delivery == plan.Deferred {
			err = fmt.Errorf("%w\nthe installed release has made this check; if the files need the new release, deploy that first", err)
		}
		if err == nil {
			c.Places, err = machines[c.Member.Name].Places(ctx, c)
		}
		if err == nil && p.Restore != nil {
			err = checkLevel(ctx, machines[c.Member.Name], c, p.Restore.Level)
		}
		if err == nil && c.Machine.Running && !c.Empty() {
			c.Harms, err = machines[c.Member.Name].Harms(ctx, c)
		}
		return on(c.Member, err)
	})
	if err != nil {
		return "", fmt.Errorf("no machine was changed:\n%w", err)
	}
	foresee(ctx, p, machines)
	return p.Notes(printed), ctx.Err()
}

// foresee asks one machine after the other what the uploaded files would do to the cluster.
func foresee(ctx context.Context, p *plan.Plan, machines machines) {
	var failures []error
	for _, c := range p.Witnesses() {
		for _, monitor := range monitorsOf(c) {
			report, err := machines[c.Member.Name].Forecast(ctx, c, monitor)
			if err == nil {
				p.Foresee(c, report)
				excuse(ctx, p, machines[c.Member.Name], monitor)
				return
			}
			failures = append(failures, on(c.Member, err))
		}
	}
	if len(failures) > 0 {
		p.Guess(failures[0])
	}
}

// excuse tells a plan which definitions the cluster refuses with the installed files too.
func excuse(ctx context.Context, p *plan.Plan, witness machine, monitor string) {
	if len(p.Outlook.Refused) == 0 {
		return
	}
	report, err := witness.Outstanding(ctx, monitor)
	if err == nil { // otherwise all refusals count
		p.Excuse(report)
	}
}

// whatStays describes the definitions that a change leaves behind after it was taken back, or returns "".
func (r *rollout) whatStays(ctx context.Context) string {
	if len(r.plan.Outlook.Pending) == 0 {
		return ""
	}
	const created = "\nif the cluster has applied the new definitions, it keeps those that the old files do not have"
	for _, c := range r.plan.Witnesses() {
		report, err := r.machines[c.Member.Name].Outstanding(ctx, monitorsOf(c)[0])
		if err != nil {
			continue
		}
		refused := forecast.Texts(report.Refused)
		if len(refused) == 0 {
			break
		}
		return created + "\nthese changes stay too, and block no later deployment:\n" + strings.Join(refused, "\n")
	}
	return created
}

// monitorsOf returns the addresses at which a node may respond, before or after its change.
func monitorsOf(c *plan.Change) []string {
	return slices.Compact(append(c.Machine.Monitors(), c.Member.Config.Monitor))
}

// awaitDefinitions waits until the cluster has applied the definitions in the installed files. The leader does that
// only after the reloads, and some refusals, such as that of a full disk, cannot be foreseen.
func (r *rollout) awaitDefinitions(ctx context.Context) error {
	staying := r.staying()
	if len(staying) == 0 || staying[0].Member.Config.Definitions == "" {
		return nil
	}
	return r.await(ctx, func() (string, error) {
		services, err := r.services(ctx)
		if err != nil {
			return "", err
		}
		i := slices.IndexFunc(staying, func(c *plan.Change) bool {
			return services[c.Member.Name].Serves() && services[c.Member.Name].Leads()
		})
		witness := staying[max(i, 0)].Member // in operator mode, only the leader is sure to know the accounts
		report, err := r.machines[witness.Name].Outstanding(ctx, witness.Config.Monitor)
		if err != nil { // it does not serve during an election
			return on(witness, err).Error(), nil
		}
		report = r.plan.WithoutStaying(report)
		if len(report.Pending) == 0 || len(report.Refused) > 0 {
			return "", plan.Unapplied(report)
		}
		status := cmp.Or(services[witness.Name].Status, &plan.Status{})
		if j := slices.IndexFunc(status.Problems, func(p health.Problem) bool { return p.Kind == health.Definition }); j >= 0 {
			return status.Problems[j].Sentence(), nil
		}
		return "the cluster has yet to " + report.Pending[0].Text, nil
	})
}
