package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/health"
)

func (m *Member) String() string { return fmt.Sprintf("%s (%s)", m.Name, m.Host) }

func shortName(path string) string { return strings.TrimPrefix(path, ConfigDirectory) }

// String returns the plan for the operator, with a line for each step.
func (p *Plan) String() string {
	return p.describe(func(c *Change) string { return c.Member.String() })
}

// Brief is String without the members' addresses, and without their names if all have the same steps. So it is the same
// for sites that get the same change.
func (p *Plan) Brief() string {
	differs := func(c *Change) bool { return !slices.Equal(c.steps(true), p.Changes[0].steps(true)) }
	if len(p.Absent) > 0 || slices.ContainsFunc(p.Changes, differs) {
		return p.describe(func(c *Change) string { return c.Member.Name })
	}
	return p.describe(func(*Change) string { return "each member" })
}

// describe shows the steps of neighbours with the same title once.
func (p *Plan) describe(title func(*Change) string) string {
	var b strings.Builder
	b.WriteString(p.describeTrial() + p.describeUplink() + p.describeSite() + p.describeRestore())
	restarts := false
	for i, c := range p.Changes {
		if i > 0 && title(c) == title(p.Changes[i-1]) {
			continue
		}
		fmt.Fprintf(&b, "%s:\n", title(c))
		for _, step := range c.steps(p.Outlook.matches()) {
			fmt.Fprintf(&b, "  %s\n", step)
		}
		restarts = restarts || c.Due.Restart || c.Due.Reload
	}
	for _, absent := range p.Absent {
		fmt.Fprintln(&b, absent)
	}
	if restarts && len(p.Changes)+len(p.Absent) < smallestRedundant {
		fmt.Fprintln(&b, "With fewer than three members, clients must wait during a restart.")
	}
	return b.String()
}

func (a Absent) String() string {
	lacks := cmp.Or(strings.Join(a.Lacks, ", "), "nothing, as far as this directory knows")
	return fmt.Sprintf("%s is unreachable: %s\n  it lacks %s", a.Member, a.Reason, lacks)
}

func (c *Change) steps(clusterMatches bool) (steps []string) {
	add := func(applies bool, format string, args ...any) {
		if applies {
			steps = append(steps, fmt.Sprintf(format, args...))
		}
	}
	var written, secured []string // describeSite has the changes of the configuration
	for _, path := range c.Write {
		switch {
		case isStorageUnit(path):
		case !isConfig(path) && !c.NewProgram():
			written = append(written, path)
		case isConfig(path) && !c.changes(path) && c.configured():
			secured = append(secured, shortName(path))
		}
	}
	if c.NewProgram() {
		add(c.Machine.Program == "", "install holdfast %s", c.Release.Name)
		add(c.Machine.Program != "", "install holdfast %s in place of %s", c.Release.Name, c.Machine.Version)
	}
	add(c.Release == nil, "keep holdfast %s; --package installs another release", c.Machine.Version)
	add(!c.configured(), "install the configuration")
	add(len(written) > 0, "write %s", abridged(written))
	add(len(secured) > 0, "correct the owner and the mode of %s", abridged(secured))
	steps = append(steps, c.storageSteps()...)
	add(c.MovesArchive(), "archive the RAM disk in %s, which a boot does not take back after the first write there", c.Member.Config.ArchiveDir)
	add(c.changesStoreKey(), "change the key of the store, which is not taken back once the node uses it")
	add(c.Enable, "enable the service")
	add(c.Backups, "turn on the nightly backup")
	add(c.Start, "start")
	add(len(c.changedConfig()) > 0 && c.configured() && !c.Start && c.Due == Due{}, "update the configuration")
	add(c.Due.Reload && !c.Due.Restart, "reload, and restart only if a changed setting needs it")
	redundant := 1+len(c.Member.Config.Peers) >= smallestRedundant
	add(c.Due.Restart && redundant, "restart, while the others keep a majority")
	add(c.Due.Restart && !redundant, "restart")
	add(c.Empty() && clusterMatches, "up to date")
	add(c.Empty() && !clusterMatches, "no change")
	return steps
}

func abridged(names []string) string {
	const most = 12
	if len(names) > most {
		names = append(slices.Clone(names[:most]), fmt.Sprintf("and %d more", len(names)-most))
	}
	return strings.Join(names, ", ")
}

// Summary describes a healthy site, with what is left for the operator to do.
func (p *Plan) Summary(services Services) string {
	var b strings.Builder
	var voters []string
	finalized, shown := true, map[health.Problem]bool{}
	for _, c := range p.Changes {
		name := c.Member.Name
		if c.Member.Leaving {
			fmt.Fprintf(&b, "%s has left: run `%s` there, and delete it from the members\n", c.Member, disableCommand)
			continue
		}
		status := services[name].Status
		for _, problem := range status.Problems {
			if problem.Severity == health.Alarm || !shown[problem] { // the members share most findings and warnings
				fmt.Fprintf(&b, "%s: %s\n", name, problem)
			}
			shown[problem] = true
		}
		voters = append(voters, name)
		finalized = finalized && status.Level >= status.MaxLevel
	}
	if !finalized {
		fmt.Fprintln(&b, "The upgrade is not finalized. When you no longer need to go back, run `sudo holdfast upgrade --finalize` on a member.")
	}
	fmt.Fprintf(&b, "All members serve and vote: %s\n", strings.Join(voters, ", "))
	return b.String()
}
