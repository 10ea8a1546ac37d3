package fleet

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"holdfast/internal/sites/sitereport"
)

// Summary counts the sites by their health.
func (v *View) Summary() string {
	var counts []string
	for _, health := range healths {
		if count := v.Counts[health]; count > 0 {
			counts = append(counts, fmt.Sprint(count, " ", health))
		}
	}
	switch len(v.Sites) {
	case 0:
		return "no site has reported"
	case 1:
		return "1 site: " + counts[0]
	}
	return fmt.Sprintf("%d sites: %s", len(v.Sites), strings.Join(counts, ", "))
}

// String formats the view for a terminal: a row for each site, and its problems below it.
func (v *View) String() string {
	var b, table strings.Builder
	if !v.Connected {
		b.WriteString("NOT CONNECTED TO THE HUB: no reports arrive\n")
	}
	b.WriteString(v.Summary() + "\n" + v.summarizeComparisons())
	if v.Ignored > 0 {
		fmt.Fprintf(&b, "messages ignored for an invalid subject, or beyond %d sites: %d\n", MaxSites, v.Ignored)
	}
	if len(v.Sites) == 0 {
		return b.String()
	}
	columns := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprintln(columns, "SITE\tHEALTH\tREPORT\tMEMBERS\tFREE\tSOURCE LAG\tBACKUP\tVERSION\tDEPLOYMENT")
	for i := range v.Sites {
		fmt.Fprintln(columns, v.Sites[i].row())
	}
	_ = columns.Flush() // a Builder cannot fail
	rows := strings.SplitAfter(table.String(), "\n")
	b.WriteString("\n" + rows[0])
	for i := range v.Sites {
		b.WriteString(rows[1+i])
		if backlog := v.Sites[i].Backlog; backlog.Bytes > 0 {
			fmt.Fprintf(&b, "  backlog: %d messages, %s\n", backlog.Messages, backlog.Text())
		}
		for _, problem := range v.Sites[i].Problems {
			fmt.Fprintf(&b, "  - %s\n", problem.Text)
		}
		b.WriteString(v.Sites[i].describeDeployments())
	}
	return b.String()
}

func (s *Site) row() string {
	health := string(s.Health)
	if s.Health != Healthy && s.Health != Warning {
		health = strings.ToUpper(health)
	}
	age := formatSeconds(s.ReportAgeSeconds) + " ago"
	if s.NeverReported {
		age = "never"
	}
	row := fmt.Sprintf("%s\t%s\t%s\t", s.Name, health, age)
	if len(s.Members) == 0 {
		return row + "-\t-\t-\t-\t-\t-"
	}
	backup := "none"
	if s.BackupAgeSeconds != nil {
		backup = formatSeconds(*s.BackupAgeSeconds) + " ago"
	}
	if s.ArchiveLagSeconds != nil {
		backup = "archive lag " + formatSeconds(*s.ArchiveLagSeconds)
	}
	return row + fmt.Sprintf("%d of %d\t%s\t%d\t%s\t%s\t%s", s.connected(), len(s.Members), sitereport.FormatBytes(s.FreeBytes), s.SourceLag, backup,
		cmp.Or(strings.Join(s.Versions, ", "), "-"), s.deploymentCell())
}

func formatSeconds(seconds int64) string {
	return sitereport.FormatAge(time.Duration(seconds) * time.Second)
}
