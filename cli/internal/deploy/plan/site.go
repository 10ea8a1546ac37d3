package plan

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/cli/internal/deploy/difference"
	"holdfast/internal/forecast"
)

// The parts of a plan's text that concern the whole site.

// configured reports whether the machine has a configuration of its own.
func (c *Change) configured() bool {
	found, exists := c.Machine.Files[ConfigFile]
	return exists && !found.Default
}

// changedConfig returns the paths of the member's files that are added, removed or get another content.
func (c *Change) changedConfig() []string {
	return append(slices.DeleteFunc(slices.Clone(c.Write), func(path string) bool { return !isConfig(path) || !c.changes(path) }), c.Remove...)
}

// versions returns the machine's configuration before and after the change.
func (c *Change) versions() difference.Member {
	m := difference.Member{Name: c.Member.Name, Old: difference.Files{}, New: difference.Files{}}
	for path, found := range c.Machine.Files {
		if isConfig(path) && !found.Default {
			m.Old[path], m.New[path] = found.Content, found.Content
		}
	}
	for path, file := range c.Member.Files {
		if _, known := m.Old[path]; !known || c.changes(path) {
			m.New[path] = file.Content
		}
	}
	for _, path := range c.Remove {
		delete(m.New, path)
	}
	return m
}

// Differences describes how the configuration changes. It leaves out a machine that joins an existing site, because
// everything is new to it.
func (p *Plan) Differences() []string {
	exists := slices.ContainsFunc(p.Changes, (*Change).configured)
	var members []difference.Member
	for _, c := range p.Changes {
		if c.configured() || !exists {
			members = append(members, c.versions())
		}
	}
	return difference.Describe(ConfigFile, members)
}

func (p *Plan) describeSite() string {
	differences := p.Differences()
	pending := slices.DeleteFunc(slices.Clone(p.Outlook.Pending), func(entry forecast.Entry) bool { return follows(entry, differences) })
	cluster := forecast.Texts(pending, p.Outlook.Differing)
	if p.Outlook.Unknown != "" {
		cluster = append(cluster, "no node could compare it with the files: "+p.Outlook.Unknown)
	}
	return section("the site", differences) + section("the cluster", cluster) +
		section("the cluster keeps these higher limits; copy them into the files, or lower them with allow_shrink", forecast.Texts(p.Outlook.Staying))
}

// follows reports whether a difference of the files says all that an entry of the forecast does. It does not if the
// cluster differs from the old files.
func follows(entry forecast.Entry, differences []string) bool {
	prefix := map[forecast.Cause]string{forecast.Create: "add ", forecast.Update: "change "}[entry.Cause] + entry.Object
	hasRemark := strings.Count(entry.Text, "\n") > len(entry.Keys) // each key has a line
	return !hasRemark && slices.ContainsFunc(differences, func(line string) bool {
		lacks := func(key string) bool { return !strings.Contains(line, " "+key+" ") }
		return strings.HasPrefix(line, prefix) && !slices.ContainsFunc(entry.Keys, lacks)
	})
}

func section(title string, entries []string) string {
	if len(entries) == 0 {
		return ""
	}
	return title + ":\n  " + strings.ReplaceAll(strings.Join(entries, "\n"), "\n", "\n  ") + "\n"
}

// Notes returns the end of the plan: what `holdfast check` has printed on the machine of each change, and then the losses.
// A line that several machines have printed appears once.
func (p *Plan) Notes(printed []string) string {
	var lines []string
	members := map[string][]string{}
	told := forecast.Texts(p.Outlook.Losses, p.Outlook.CutOff, p.Outlook.Refused, p.Outlook.Differing, p.Outlook.Staying)
	for i, output := range printed {
		for line := range strings.Lines(output) {
			line = strings.TrimSpace(line)
			repeats := func(entry string) bool {
				headline, _, _ := strings.Cut(entry, "\n")
				return strings.Contains(line, headline)
			}
			if line == ConfigFile+" is valid" || slices.ContainsFunc(told, repeats) {
				continue
			}
			if members[line] == nil {
				lines = append(lines, line)
			}
			members[line] = append(members[line], p.Changes[i].Member.Name)
		}
	}
	var b strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&b, "%s: %s\n", strings.Join(members[line], ", "), line)
	}
	for _, notice := range forecast.OfKinds(p.Harms(), forecast.Notice) {
		fmt.Fprintln(&b, "warning:", notice)
	}
	b.WriteString(section("THIS CUTS CONNECTIONS OFF", forecast.Texts(p.Outlook.CutOff)))
	return b.String() + section("THIS HIDES OR DELETES MESSAGES", forecast.Texts(p.Outlook.Losses))
}
