package jetstream

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// jobModel takes two clusters through the same random actions. The workers of the first name their job in their result.
// Those of the second ask the model whether the job is open, and then send an ordinary ack and a publish. No difference
// may show.
type jobModel struct {
	t        *testing.T
	random   *rand.Rand
	twins    [2]*fixture
	letters  bool
	held     [][2]sent       // every delivery so far, at both clusters
	finished map[uint64]bool // the jobs that were acknowledged or terminated
	seen     map[string]int
}

var jobAdvisories = []string{
	server.JSMetricConsumerAckPre, server.JSAdvisoryConsumerMaxDeliveryExceedPre, server.JSAdvisoryConsumerMsgTerminatedPre,
}

func newJobModel(t *testing.T, seed uint64, seen map[string]int) *jobModel {
	m := &jobModel{t: t, random: rand.New(rand.NewPCG(seed, 91)), finished: map[uint64]bool{}, letters: seed%2 == 0, seen: seen}
	stream, consumer := jobs(), takesResults()
	stream.Retention = []server.RetentionPolicy{server.LimitsPolicy, server.WorkQueuePolicy, server.InterestPolicy}[seed%3]
	stream.MaxMsgs = 12
	consumer.MaxDeliver, consumer.MaxAckPending, consumer.SampleFrequency = 2, 4, "100%"
	if m.letters {
		consumer.Metadata[machine.DeadLetterKey] = "dead.jobs"
	}
	if seed%4 < 2 {
		consumer.Metadata[machine.OrderedByKey] = "subject"
	}
	for i := range m.twins {
		f := withGroup(t)
		f.createStream(stream)
		f.createStream(sink())
		f.createConsumer("JOBS", consumer)
		for _, prefix := range jobAdvisories {
			f.bus.heard[prefix+".JOBS.work"] = true
		}
		m.twins[i] = f
	}
	return m
}

func (m *jobModel) both(act func(i int, f *fixture)) {
	for i, f := range m.twins {
		act(i, f)
		f.wait(40 * time.Millisecond)
	}
}

func (m *jobModel) step(n int) {
	switch draw := m.random.IntN(20); {
	case draw < 5:
		subject := fmt.Sprint("jobs.", m.random.IntN(4))
		m.both(func(_ int, f *fixture) { f.publish(subject, fmt.Sprint(n)) })
	case draw < 10 || len(m.held) == 0:
		var got [2]sent
		m.both(func(i int, f *fixture) {
			inbox := f.pull("JOBS", "work", `{"batch":1,"expires":20000000}`)
			f.wait(60 * time.Millisecond)
			got[i] = f.take(inbox)[0]
		})
		if got[0].payload != got[1].payload {
			m.t.Fatalf("the workers get %+v and %+v", got[0], got[1])
		}
		if got[0].status() == "" {
			m.held = append(m.held, got)
		}
	case draw < 16:
		m.sendResult(n)
	case draw < 18:
		job, seq := m.pick()
		word := []string{"+ACK", "-NAK", "+TERM"}[m.random.IntN(3)]
		m.both(func(i int, f *fixture) { f.ask(job[i].reply, "", word) })
		m.finished[seq] = m.finished[seq] || word != "-NAK"
	case draw < 19:
		m.both(func(_ int, f *fixture) { f.wait(1100 * time.Millisecond) })
	default:
		m.both(func(_ int, f *fixture) { f.replaceLeader() })
	}
}

// pick returns a recent delivery, and its sequence.
func (m *jobModel) pick() ([2]sent, uint64) {
	job := m.held[len(m.held)-1-m.random.IntN(min(len(m.held), 4))]
	ack, _ := wire.ParseAck([]byte(job[0].reply))
	return job, ack.StreamSeq
}

func (m *jobModel) sendResult(n int) {
	job, seq := m.pick()
	plain := m.twins[1]
	_, exists := plain.machine.Stream("JOBS").Message(seq)
	isLetter := strings.Contains(" "+plain.collected(letterField("Sequence"))+" ", fmt.Sprintf(" %d ", seq))
	isOpen := exists && !isLetter && !m.finished[seq]
	inBatch, conflicts := m.random.IntN(3) == 0, m.random.IntN(5) == 0
	publish := func(f *fixture, lines ...string) sent {
		if conflicts {
			lines = append(lines, "Nats-Expected-Last-Subject-Sequence: 9999")
		}
		if !inBatch {
			return f.ask("a.result", headerOf(append(lines, "Own: x")...), job[0].payload)
		}
		f.stage("b.event", fmt.Sprint(n), 1)
		return f.ask("a.result", batchHeader(fmt.Sprint(n), 2, append(lines, commitLine)...), job[0].payload)
	}
	_, inFlight := plain.machine.Consumer("JOBS", "work").Unanswered(seq)
	m.both(func(i int, f *fixture) {
		if i == 1 {
			if isOpen && !conflicts {
				f.ask(job[i].reply, "", "+ACK")
				publish(f)
			}
			return
		}
		switch ack := f.decodeResult(publish(f, jobLine(job[i]))); {
		case !isOpen:
			f.wantRefused(ack.JSPubAckResponse, machine.JobNotOpenErr)
			m.seen[fmt.Sprint("refused, dead letter ", isLetter)]++
		case conflicts:
			f.wantRefused(ack.JSPubAckResponse, server.JSStreamWrongLastSequenceErrF)
		case !ack.Acked:
			m.t.Errorf("the open job %d gets %v", seq, ack.Error)
		default:
			m.seen[fmt.Sprint("stored, in flight ", inFlight)]++
		}
	})
	m.finished[seq] = m.finished[seq] || (isOpen && !conflicts)
}

// describeJobs has all that a user can see of a cluster, without times.
func describeJobs(f *fixture) string {
	info := f.info("JOBS", "work")
	text := fmt.Sprintln(info.AckFloor.Stream, info.AckFloor.Consumer, info.Delivered.Consumer, info.NumAckPending, info.NumRedelivered, info.NumPending)
	for _, stream := range []string{"JOBS", "A", "B", "SINK"} {
		text += fmt.Sprintln(stream, f.stored(stream))
	}
	for _, loss := range f.machine.Consumer("JOBS", "work").Losses(f.machine.Stamp()) {
		text += fmt.Sprintln("lost", loss.Cause, loss.Count)
	}
	ledger := f.machine.Stream("A").Ledger(f.machine.Stamp())
	text += fmt.Sprintln("refused", sumLosses(ledger.Refused, ledger.Refusing))
	for _, prefix := range jobAdvisories {
		for _, a := range advisories[server.JSConsumerAckMetric](f, prefix+".JOBS.work") {
			text += fmt.Sprintln(a.Type, a.StreamSeq, a.Deliveries)
		}
	}
	return text
}

func TestAResultActsLikeAnAckAndAPublish(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(24) {
		m := newJobModel(t, seed, seen)
		for n := range 150 {
			m.step(n)
			if with, without := describeJobs(m.twins[0]), describeJobs(m.twins[1]); with != without || t.Failed() {
				t.Fatalf("seed %d, step %d: with the header\n%s\nand without it\n%s", seed, n, with, without)
			}
		}
	}
	if len(seen) != 4 {
		t.Errorf("the runs have come only to %v", seen)
	}
}
