package nodestatus

import (
	"cmp"
	"fmt"
	"strings"

	"holdfast/internal/health"
	"holdfast/protocol"
)

// String says what the operator does next.
func (u *UpgradeStatus) String() string {
	if u.Ready {
		return "the upgrade is ready to be finalized: run `holdfast upgrade --finalize` when you no longer need to go back"
	}
	return "the upgrade cannot be finalized yet: " + u.Obstacle
}

// FinalizePlan describes a finalization with these effects, and its risk.
func FinalizePlan(cluster string, effects []string) string {
	return fmt.Sprintf("The cluster %s will go to level %d:\n%sTHERE IS NO WAY BACK: older releases will refuse the stores and new backups, and the cluster will refuse their nodes.\n",
		cluster, protocol.MaxLevel, bullets(effects))
}

func bullets(lines []string) string {
	var b strings.Builder
	for _, line := range lines {
		fmt.Fprintf(&b, "  - %s\n", line)
	}
	return b.String()
}

// UpgradeText is the output of `holdfast upgrade`.
func UpgradeText(s *Status) string {
	var b strings.Builder
	if s.Level == 0 {
		fmt.Fprintf(&b, "cluster %s: level unknown, because %s has not joined yet\n", s.Cluster, s.Name)
	} else {
		fmt.Fprintf(&b, "cluster %s: level %d\n", s.Cluster, s.Level)
	}
	b.WriteString("members:\n")
	for _, m := range s.Members {
		release, support := cmp.Or(m.Version, "unknown"), "not connected"
		if m.MaxLevel > 0 {
			support = fmt.Sprintf("supports level %d", m.MaxLevel)
		}
		fmt.Fprintf(&b, "  %-12s release %-20s %s\n", m.Name, release, support)
	}
	switch {
	case s.Upgrade != nil:
		fmt.Fprintf(&b, "finalizing raises the level to %d:\n%s%s\n", s.MaxLevel, bullets(s.Upgrade.Features), s.Upgrade)
	case s.Level == s.MaxLevel:
		b.WriteString("nothing to finalize: this is the highest level of this release\n")
	case s.Level > 0:
		fmt.Fprintf(&b, "the finalization has begun, and %s can no longer go back; it completes once all members run this release\n", s.Name)
	}
	if s.Level > 0 && s.Level < protocol.MinLevel && s.MaxLevel == protocol.MaxLevel {
		b.WriteString("this level is too old for this release, whose leader raises it without a question; `holdfast check` says what that changes\n")
	}
	b.WriteString(ConversionText(s))
	if s.MQTTConversion != "" || s.Upgrade != nil && !s.Upgrade.Ready {
		b.WriteString(HiddenText(s))
	}
	return b.String()
}

// ConversionText has a line for each problem of the conversion of MQTT sessions.
func ConversionText(s *Status) string {
	var b strings.Builder
	for _, p := range s.Problems {
		if p.Kind == health.MQTTConversion {
			b.WriteString(p.Text + "\n")
		}
	}
	return b.String()
}
