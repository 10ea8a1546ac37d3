package simulation

import (
	"fmt"
	"strings"
	"testing"

	"holdfast/test/tier"
)

// One stream collects the messages that another republishes, and a third the advisories of new consumers.
// The leader fails while their causes are committed, and they are not.
func TestCollectingStreamsSurviveEveryChangeOfLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, fault := range []struct {
		name string
		make func(w *world, leader *host)
	}{
		{"killed", func(w *world, h *host) { h.crash(); h.restart(second) }},
		{"frozen", func(w *world, h *host) { h.pausedUntil = w.now + 2*second }},
		{"stopped", func(w *world, h *host) { h.stop() }},
		{"all killed", func(w *world, _ *host) {
			for _, h := range w.hosts {
				h.crash()
				h.restart(second)
			}
		}},
	} {
		t.Run(fault.name, func(t *testing.T) {
			w := calmWorld(t, 1, func(p *plan) { p.publishers, p.latency = 0, 10*millisecond })
			defer reportViolation(t)
			w.makeRoom(3)
			var clients []*client
			for _, h := range w.hosts {
				clients = append(clients, w.newClient(h))
			}
			w.runUntil(4*second, nil)
			send := func(subject, payload string) {
				clients[(w.leader().host.number+1)%len(w.hosts)].ask(&request{subject: subject, payload: []byte(payload), answer: func(m *outgoing) bool {
					if m != nil && strings.Contains(string(m.payload), `"error"`) && strings.Contains(subject, "STREAM.CREATE.") {
						t.Fatalf("%s: %s", subject, m.payload)
					}
					return false
				}}, second)
			}
			for _, request := range []string{
				`STREAM.CREATE.WORK {"name":"WORK","subjects":["work.*"],"republish":{"src":"work.*","dest":"copy.$1"}}`,
				`STREAM.CREATE.COPY {"name":"COPY","subjects":["copy.*"]}`,
				`STREAM.CREATE.NEWS {"name":"NEWS","subjects":["$JS.EVENT.ADVISORY.CONSUMER.CREATED.WORK.*"]}`,
			} {
				subject, payload, _ := strings.Cut(request, " ")
				send("$JS.API."+subject, payload)
				w.runUntil(w.now+300*millisecond, nil)
			}
			const sent = 15
			for n := 1; n <= sent; n++ {
				w.runUntil(w.now+w.between(millisecond, 10*millisecond), nil)
				send(fmt.Sprint("work.", n), "")
				send(fmt.Sprint("$JS.API.CONSUMER.CREATE.WORK.c", n), fmt.Sprintf(`{"stream_name":"WORK","config":{"durable_name":"c%d"}}`, n))
			}
			outbox := w.leader().member.Machine().Account("").Outbox()
			w.runUntil(w.now+second, func() bool { return len(outbox.After(0)) > 0 })
			owed := len(outbox.After(0))
			fault.make(w, w.leader().host)
			w.runUntil(w.now+5*second, nil)

			state := w.leader().member.Machine()
			work, copied, news := state.Stream("WORK"), state.Stream("COPY"), state.Stream("NEWS")
			if owed == 0 || copied.LastSeq() != work.LastSeq() || news.LastSeq() != uint64(work.ConsumerCount()) {
				t.Fatalf("%d messages, %d copies, %d consumers, %d advisories; %d notices waited at the fault", work.LastSeq(), copied.LastSeq(), work.ConsumerCount(), news.LastSeq(), owed)
			}
			for n := 1; n <= sent; n++ {
				original, _ := work.Last(fmt.Sprint("work.", n))
				if again, _ := copied.Last(fmt.Sprint("copy.", n)); again.Seq != original.Seq {
					t.Errorf("message %d has the sequence %d, and its copy %d", n, original.Seq, again.Seq)
				}
			}
		})
	}
}
