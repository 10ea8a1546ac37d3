package simulation

import (
	"fmt"
	"strconv"

	"holdfast/node/machine"
)

// lettersCounted: after each entry, there is a copy for every poison job that has left the queue, and
// no copy beyond the jobs that have left. Other jobs may be given up too, when their acks get lost.
func (c *checks) lettersCounted(p *process) {
	m := p.member.Machine()
	queue, dead := m.Stream(jobsName), m.Stream(deadName)
	if c.world.clients.jobs == nil || queue == nil || dead == nil {
		return
	}
	state := queue.State()
	poisonGone := state.LastSeq - state.LastSeq/3
	for job, ok := queue.Next(1, ""); ok; job, ok = queue.Next(job.Seq+1, "") {
		if isPoison(job.Seq) {
			poisonGone--
		}
	}
	switch copies, gone := dead.State().Msgs, state.LastSeq-state.Msgs; {
	case copies+c.lostIn(p, jobsName, deadName) < poisonGone:
		c.world.fail("no dead letter: %d poison jobs have left the queue of %s, which has %d copies", poisonGone, p.host.name, copies)
	case copies > gone:
		c.world.fail("dead letter too many: %d jobs have left the queue of %s, which has %d copies", gone, p.host.name, copies)
	}
	if len(m.BlockedConsumers()) > 0 {
		c.saw("dead letter waited for its target")
	}
}

// lettersStored: every job that was given up has exactly one copy, or is still in the queue. The copy has
// the job's payload and header, and a reason that fits.
func (c *checks) lettersStored(p *process) {
	queue, copied := p.member.Machine().Stream(jobsName), map[uint64]bool{}
	c.scan(p, deadName, func(m *machine.Message, stored *machine.Stored) {
		field := func(name string) string {
			value, _ := headerOf(m.Header, "Holdfast-Dead-Letter-"+name)
			return value
		}
		seq, _ := strconv.ParseUint(field("Sequence"), 10, 64)
		job, _ := headerOf(m.Header, "Job")
		_, stays := queue.Message(seq)
		exhausted := field("Reason") == "max_deliver" && field("Deliveries") == fmt.Sprint(jobTries)
		switch {
		case copied[seq] || stays:
			c.world.fail("dead letter too many: message %d of %s at %s is job %d, which has a copy already or is in the queue", stored.Seq, deadName, p.host.name, seq)
		case seq == 0 || string(m.Payload) != "job "+job || field("Subject") != jobsName+"."+job, !exhausted && field("Reason") != fmt.Sprint("terminated: bad ", seq):
			c.world.fail("wrong dead letter: message %d of %s at %s is %q with %q", stored.Seq, deadName, p.host.name, m.Payload, m.Header)
		case exhausted:
			c.saw("dead letter was stored after its last delivery")
		default:
			c.saw("dead letter was stored after a termination")
		}
		copied[seq] = true
	})
	mayLack := c.lostIn(p, deadName)
	for seq := uint64(1); seq <= queue.LastSeq(); seq++ {
		if _, stays := queue.Message(seq); !isPoison(seq) || stays || copied[seq] || c.declaredLost(p, jobsName, seq) {
			continue
		}
		if mayLack == 0 {
			c.world.fail("no dead letter: job %d has left the queue of %s without a copy", seq, p.host.name)
		}
		mayLack--
	}
}
