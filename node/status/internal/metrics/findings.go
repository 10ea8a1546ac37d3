package metrics

import (
	"slices"
	"strings"

	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
)

var (
	findingCount = describe("findings", "The number of findings of that kind.", "kind")
	findingStart = describe("finding_start_timestamp_seconds", "When a finding began.", "kind", "account", "stream", "consumer", "member")

	silentSubjects = describe("stream_silent_subjects", "The silent subjects of a stream that expects regular messages.", "account", "stream")
)

// collectFindings leaves the names of ephemeral consumers out, because their series would have no bound over time.
// It also leaves out those of NATS Streaming's subscriptions, which have client IDs in them.
func collectFindings(to sink, s *nodestatus.Status) {
	for _, kind := range findings.Kinds {
		to.gauge(findingCount, float64(s.FindingCounts[kind]), kind)
	}
	for _, stream := range s.ExpectingStreams[:min(len(s.ExpectingStreams), maxListed)] {
		to.gauge(silentSubjects, float64(len(stream.Silent)), stream.Account, stream.Stream)
	}
	seen := map[[5]string]bool{}
	for _, f := range slices.Concat(s.Findings, s.LossFindings[:min(len(s.LossFindings), maxListed)]) {
		if f.Ephemeral || strings.HasPrefix(f.Consumer, "stan.") {
			f.Consumer = ""
		}
		labels := [...]string{f.Kind, f.Account, f.Stream, f.Consumer, f.Member}
		if !seen[labels] {
			seen[labels] = true
			to.gauge(findingStart, float64(f.Since.Unix()), labels[:]...)
		}
	}
}
