package deploy

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
)

// Outcome says what has become of one of many sites.
type Outcome string

// The outcomes. Only Deployed, Partial, Unhealthy, Interrupted and Failed may leave a machine changed.
const (
	UpToDate    Outcome = "up_to_date"
	Deployed    Outcome = "deployed"
	Planned     Outcome = "planned" // it waits for its turn, or the run is a dry run
	NotStarted  Outcome = "not_started"
	Offline     Outcome = "offline"
	PlanChanged Outcome = "plan_changed" // it would now do more than was confirmed
	Partial     Outcome = "partial"      // the reachable machines have the files
	Unhealthy   Outcome = "unhealthy"    // it has the files, and keeps a fault that it had before
	Refused     Outcome = "refused"      // before the question, or because a dead machine allows no restart
	Interrupted Outcome = "interrupted"
	Failed      Outcome = "failed"
)

// outcomes has the worst last, where a terminal keeps it in sight.
var outcomes = []Outcome{UpToDate, Deployed, Planned, NotStarted, Offline, PlanChanged, Partial, Unhealthy, Refused, Interrupted, Failed}

func (o Outcome) words() string { return strings.ReplaceAll(string(o), "_", " ") }

// Result is the end of one site.
type Result struct {
	Site      string  `json:"site"`
	Directory string  `json:"directory"`
	Outcome   Outcome `json:"outcome"`
	// Deployment is the ID on the machines of a site that was deployed or needed no turn.
	Deployment string `json:"deployment,omitempty"`
	Detail     string `json:"detail,omitempty"` // why the site is not done
	Plan       string `json:"plan,omitempty"`   // as of the question
}

// Results is the end of a run over many sites.
type Results struct {
	// Done is true if all sites are up to date or deployed.
	Done   bool            `json:"done"`
	Counts map[Outcome]int `json:"counts"`
	Sites  []Result        `json:"sites"` // in the order of the directories
}

func (c *campaign) results() *Results {
	r := &Results{Counts: map[Outcome]int{}}
	for _, t := range c.targets {
		result := t.Result
		if result.Outcome == Planned && !c.options.DryRun {
			result.Outcome = NotStarted
		}
		r.Sites = append(r.Sites, result)
		r.Counts[result.Outcome]++
	}
	r.Done = r.Counts[UpToDate]+r.Counts[Deployed] == len(r.Sites)
	return r
}

// problem returns nil if all sites are done, or if a dry run has found nothing in their way.
func (r *Results) problem(interrupted bool) error {
	left := len(r.Sites) - r.Counts[UpToDate] - r.Counts[Deployed] - r.Counts[Planned]
	switch {
	case left == 0:
		return nil
	case interrupted:
		return errors.New("interrupted; run the command again to do what is left")
	case r.Counts[Failed] > 0:
		return errors.New("stopped after a failure; remove its cause or leave that site out, and run the command again to do what is left")
	}
	return fmt.Errorf("not done: %d of %s; the next run does only what is left", left, countSites(len(r.Sites)))
}

// maxDetail bounds the reason in a row, in characters. The progress and JSON have all of it.
const maxDetail = 160

// String returns the table for the operator.
func (r *Results) String() string {
	var table strings.Builder
	columns := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(columns, "SITE\tRESULT\tDEPLOYMENT OR REASON")
	var counts []string
	for _, outcome := range outcomes {
		if r.Counts[outcome] > 0 {
			counts = append(counts, fmt.Sprint(r.Counts[outcome], " ", outcome.words()))
		}
		for _, s := range r.Sites {
			if s.Outcome != outcome {
				continue
			}
			detail := []rune(oneLine(cmp.Or(s.Detail, s.Deployment, "-")))
			if len(detail) > maxDetail {
				detail = append(detail[:maxDetail], '…')
			}
			fmt.Fprintf(columns, "%s\t%s\t%s\n", oneLine(s.Site), outcome.words(), string(detail))
		}
	}
	_ = columns.Flush() // a Builder cannot fail
	return fmt.Sprintf("%s%s: %s\n", &table, countSites(len(r.Sites)), strings.Join(counts, ", "))
}

func countSites(count int) string {
	if count == 1 {
		return "1 site"
	}
	return fmt.Sprint(count, " sites")
}

// summary returns the text of the question. What the operator must not overlook stands alone, and next to the question.
func (c *campaign) summary(queue []*target) string {
	var plans, notes, idle groups
	var alone []string
	for _, t := range c.targets {
		switch {
		case t.Outcome == Planned && t.brief != "":
			plans.add(t.brief, t.Site)
			for _, line := range t.notes {
				notes.add(line, t.Site)
			}
		case t.Outcome == Planned:
			alone = append(alone, paragraph(t.Site+" LOSES SOMETHING:", t.Plan))
		case t.Outcome == Refused:
			alone = append(alone, paragraph(t.Site+" IS LEFT OUT:", t.Plan+"\n"+t.Detail))
		default:
			idle.add(t.Outcome.words(), t.Site)
		}
	}
	var parts []string
	for _, g := range plans {
		parts = append(parts, paragraph(fmt.Sprintf("The plan of %s (%s):", countSites(len(g.sites)), strings.Join(g.sites, ", ")), g.text))
	}
	for _, g := range notes {
		sites := strings.Join(g.sites, ", ")
		if len(g.sites) == len(queue) && len(queue) > 1 {
			sites = "each of these sites"
		}
		parts = append(parts, paragraph("At "+sites+":", g.text))
	}
	for _, g := range idle {
		parts = append(parts, fmt.Sprintf("%s %s: %s\n", countSites(len(g.sites)), g.text, strings.Join(g.sites, ", ")))
	}
	return "\n" + strings.Join(slices.Concat(parts, alone), "\n") + "\n" + c.describeOrder(queue)
}

func (c *campaign) describeOrder(queue []*target) string {
	switch len(queue) {
	case 0:
		return "No site gets a change."
	case 1:
		return "Only " + queue[0].Site + " gets a change."
	}
	return fmt.Sprintf("%d sites get a change. %s goes first. When it has been healthy for %v, up to %d follow at a time, until one fails.",
		len(queue), queue[0].Site, c.options.Soak, c.parallel)
}

func paragraph(title, text string) string {
	return title + "\n  " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n  ") + "\n"
}

// groups collects the sites that have the same text, in the order of their first appearance.
type groups []group

type group struct {
	text  string
	sites []string
}

func (all *groups) add(text, site string) {
	i := slices.IndexFunc(*all, func(g group) bool { return g.text == text })
	if i < 0 {
		i, *all = len(*all), append(*all, group{text: text})
	}
	if g := &(*all)[i]; !slices.Contains(g.sites, site) {
		g.sites = append(g.sites, site)
	}
}
