package nodestatus

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"holdfast/internal/health"
	"holdfast/internal/holder"
	"holdfast/internal/sites/sitereport"
)

// String formats the status for people. The verdict and the problems come first, and an arrow marks each remedy.
func (s *Status) String() string {
	var b strings.Builder
	b.WriteString(s.Verdict.Title + "\n")
	s.describeProblems(&b)
	b.WriteString(HiddenText(s))
	s.describeUsage(&b)
	s.describeLastBackup(&b, time.Now())
	s.describeSpace(&b)
	b.WriteString("\n")
	fmt.Fprintf(&b, "%s of cluster %s: %s", s.Name, s.Cluster, s.Role)
	if s.Leader != "" && s.Role != "leader" {
		fmt.Fprintf(&b, ", the leader is %s", s.Leader)
	}
	if !s.Serving {
		b.WriteString("; NOT SERVING")
	}
	fmt.Fprintf(&b, "\nholdfast %s\nstore %s, lineage %s, epoch %d, term %d\nlog: last %d, committed %d, applied %d; %s on disk\n",
		s.Version, s.Store, s.Lineage, s.Epoch, s.Term, s.Last, s.Commit, s.Applied, sitereport.FormatBytes(s.StoreBytes))
	if s.CompressionSavedBytes > 0 {
		fmt.Fprintf(&b, "compression saves %s\n", sitereport.FormatBytes(s.CompressionSavedBytes))
	}
	if s.StoreKeyID != "" {
		fmt.Fprintf(&b, "the store is encrypted with the key %s\n", s.StoreKeyID)
	}
	s.describeUpkeep(&b, time.Now())
	for i := range s.Bridges {
		fmt.Fprintln(&b, &s.Bridges[i])
	}
	for _, founding := range s.Foundings {
		fmt.Fprintf(&b, "history: %s\n", founding)
	}
	if s.MemberListChange != "" {
		fmt.Fprintf(&b, "member list: %s\n", s.MemberListChange)
	}
	if s.SecretRotation != "" {
		fmt.Fprintf(&b, "secret: %s\n", s.SecretRotation)
	}
	if s.Upgrade != nil {
		fmt.Fprintf(&b, "level %d: %s\n", s.Level, s.Upgrade)
	}
	b.WriteString("members:\n")
	printed := slices.Clone(s.Alarms)
	for i := range s.Members {
		printed = s.Members[i].describe(&b, printed)
	}
	s.describeQuarantine(&b)
	return b.String()
}

func (s *Status) describeProblems(b *strings.Builder) {
	describe := func(severity health.Severity) {
		for _, p := range s.Problems {
			if p.Severity == severity && p.Kind != health.Quarantine { // it follows the list of the stores
				fmt.Fprintln(b, p)
			}
		}
	}
	describe(health.Alarm)
	if s.Verdict.State == health.Degraded {
		for _, name := range slices.Sorted(maps.Keys(s.Verdict.Troubles)) {
			fmt.Fprintln(b, name, s.Verdict.Troubles[name])
		}
	}
	s.describeFindings(b)
	describe(health.Warning)
	explains := func(m MemberStatus) bool { return m.Reason != "" && strings.HasPrefix(s.Waiting, m.Reason) }
	if s.Waiting != "" && !slices.ContainsFunc(s.Members, explains) {
		fmt.Fprintf(b, "waiting: %s\n", s.Waiting)
	}
}

func (s *Status) describeSpace(b *strings.Builder) {
	fmt.Fprintf(b, "free space: %s\n", sitereport.FormatBytes(s.RoomBytes))
	if w := s.Writes; w != nil {
		fmt.Fprintf(b, "writes: %s a day, at the rate of the last %d s\n", sitereport.FormatBytes(w.BytesPerDay), w.Seconds)
	}
	if s.MemoryBudgetBytes > 0 {
		fmt.Fprintf(b, "memory: %s used of a budget of %s\n", sitereport.FormatBytes(s.MemoryUsedBytes), sitereport.FormatBytes(s.MemoryBudgetBytes))
	}
	for _, h := range s.MemoryHolders {
		fmt.Fprintf(b, "memory holder: %s for %s\n", sitereport.FormatBytes(h.Bytes), holder.Describe(h))
	}
}

// maxRepeatedRemedyBytes is the length up to which a remedy is repeated for each member.
const maxRepeatedRemedyBytes = 80

// logIndexes matches log positions. Members learn each other's positions with a delay, so two
// texts about the same problem may differ in them.
var logIndexes = regexp.MustCompile(`index \d+`)

// withoutIndexes removes the log positions from a text.
func withoutIndexes(text string) string { return logIndexes.ReplaceAllString(text, "index") }

// describe writes a member's state, reason and remedy. It abbreviates a text that is already in
// printed, and returns printed with the remedy added.
func (m *MemberStatus) describe(b *strings.Builder, printed []string) []string {
	fmt.Fprintf(b, "  %-12s %-10s store %s", m.Name, m.State, cmp.Or(m.Store, "unknown"))
	if m.Version != "" {
		fmt.Fprintf(b, "  version %s", m.Version)
	}
	if m.Lag != nil {
		fmt.Fprintf(b, "  lag %d", *m.Lag)
	}
	if m.AvoidsLeading {
		b.WriteString("  avoids leading")
	}
	if j := m.Joining; j != nil && j.Total > 0 {
		fmt.Fprintf(b, "  %s of %s (%d %%)", sitereport.FormatBytes(j.Bytes), sitereport.FormatBytes(j.Total), min(100, 100*j.Bytes/j.Total))
	}
	b.WriteString("\n")
	if m.Repairs != nil {
		m.Repairs.describe(b)
	}
	if m.FileDiffers {
		fmt.Fprintf(b, "      its file differs from this node's: it lists %s\n", m.Listed)
	}
	if m.SecretDiffers {
		b.WriteString("      its secret differs from this node's\n")
	}
	if m.Unrouted != "" {
		fmt.Fprintf(b, "      %s\n", m.Unrouted)
	}
	switch {
	case m.Reason == "":
	case slices.ContainsFunc(printed, func(text string) bool { return strings.HasPrefix(withoutIndexes(text), withoutIndexes(m.Reason)) }):
		b.WriteString("      see above\n")
	default:
		fmt.Fprintf(b, "      %s\n", m.Reason)
	}
	switch {
	case m.Remedy == "":
		return printed
	case len(m.Remedy) > maxRepeatedRemedyBytes && slices.ContainsFunc(printed, func(text string) bool { return strings.HasSuffix(withoutIndexes(text), withoutIndexes(m.Remedy)) }):
		b.WriteString("      → see above\n")
	default:
		fmt.Fprintf(b, "      → %s\n", m.Remedy)
	}
	return append(printed, m.Remedy)
}

// shownQuarantined bounds the list of quarantined stores.
const shownQuarantined = 10

func (s *Status) describeQuarantine(b *strings.Builder) {
	if len(s.Quarantine) == 0 {
		return
	}
	b.WriteString("quarantined stores, oldest first (`holdfast inspect --file FILE` reads one, `holdfast discard STORE` removes one permanently):\n")
	for i, q := range s.Quarantine {
		if i == shownQuarantined {
			fmt.Fprintf(b, "  … and %d more\n", len(s.Quarantine)-i)
			break
		}
		fmt.Fprintf(b, "  %s  %s  %s  store %s  lineage %s\n      %s\n", q.File, sitereport.FormatBytes(q.Bytes), q.Time.UTC().Format(time.DateTime)+" UTC", q.Store, q.Lineage, q.Reason)
	}
	if s.QuarantineExcess != "" {
		fmt.Fprintf(b, "WARNING: %s\n", s.QuarantineExcess)
	}
}
