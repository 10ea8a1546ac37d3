package admin

import (
	"fmt"
	"io"
	"slices"

	"github.com/VictoriaMetrics/metrics"
)

// writeMetrics omits unknown values. Before the first status, zeros would wrongly show the other
// members as down. A blank store knows no foundings, so a count of zero would rise during a
// snapshot transfer as if the foundings happened again.
func writeMetrics(w io.Writer, board *Board, set *metrics.Set) {
	s := board.Status()
	if s == nil {
		metrics.WriteGaugeUint64(w, "holdfast_serving", 0)
		return
	}
	set.WritePrometheus(w)
	if len(s.Foundings) > 0 {
		metrics.WriteGaugeUint64(w, "holdfast_lossy_foundings", uint64(s.LossyFoundings))
	}
}

// newMetrics returns gauges that read the board at each scrape. The board must have a status by
// then.
func newMetrics(board *Board, members []string) *metrics.Set {
	set := metrics.NewSet()
	gauge := func(name string, value func(*Status) float64) {
		set.NewGauge(name, func() float64 { return value(board.Status()) })
	}
	is := func(condition bool) float64 {
		if condition {
			return 1
		}
		return 0
	}
	gauge("holdfast_serving", func(s *Status) float64 { return is(s.Serving) })
	gauge("holdfast_waiting", func(s *Status) float64 { return is(s.Waiting != "") })
	gauge("holdfast_leader", func(s *Status) float64 { return is(s.Role == "leader") })
	gauge("holdfast_epoch", func(s *Status) float64 { return float64(s.Epoch) })
	gauge("holdfast_term", func(s *Status) float64 { return float64(s.Term) })
	gauge("holdfast_log_last_index", func(s *Status) float64 { return float64(s.Last) })
	gauge("holdfast_log_commit_index", func(s *Status) float64 { return float64(s.Commit) })
	gauge("holdfast_log_applied_index", func(s *Status) float64 { return float64(s.Applied) })
	gauge("holdfast_store_bytes", func(s *Status) float64 { return float64(s.StoreBytes) })
	gauge("holdfast_room_bytes", func(s *Status) float64 { return float64(s.RoomBytes) })
	gauge("holdfast_scrubbed_bytes", func(s *Status) float64 { return float64(s.ScrubbedBytes) })
	gauge("holdfast_scrub_rounds", func(s *Status) float64 { return float64(s.ScrubRounds) })
	gauge("holdfast_no_room", func(s *Status) float64 { return is(s.Shortage != "") })
	gauge("holdfast_memory_budget_bytes", func(s *Status) float64 { return float64(s.MemoryBudgetBytes) })
	gauge("holdfast_memory_used_bytes", func(s *Status) float64 { return float64(s.MemoryUsedBytes) })
	gauge("holdfast_no_memory", func(s *Status) float64 { return is(s.MemoryShortage != "") })
	gauge("holdfast_streams", func(s *Status) float64 { return float64(s.Streams) })
	gauge("holdfast_lost_messages", func(s *Status) float64 { return float64(s.LostMessages) })
	gauge("holdfast_alarms", func(s *Status) float64 { return float64(len(s.Alarms)) })
	gauge("holdfast_quarantined_stores", func(s *Status) float64 { return float64(s.QuarantinedStores) })
	gauge("holdfast_quarantined_bytes", func(s *Status) float64 { return float64(s.quarantinedBytes()) })
	gauge("holdfast_uptime_seconds", func(s *Status) float64 { return s.UptimeSeconds })
	for _, name := range members {
		of := func(metric string, value func(*MemberStatus) bool) {
			gauge(fmt.Sprintf("%s{member=%q}", metric, name), func(s *Status) float64 {
				m := slices.IndexFunc(s.Members, func(m MemberStatus) bool { return m.Name == name })
				return is(m >= 0 && value(&s.Members[m]))
			})
		}
		of("holdfast_member_connected", func(m *MemberStatus) bool { return m.Connected })
		of("holdfast_member_routed", func(m *MemberStatus) bool { return m.Connected && m.Unrouted == "" })
		of("holdfast_member_votes", func(m *MemberStatus) bool { return m.Votes })
	}
	return set
}
