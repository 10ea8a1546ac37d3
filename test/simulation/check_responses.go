package simulation

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

// responses checks that each publish with a reply subject gets exactly one response, if the process that took it
// runs on. The commit of a batch is such a publish. What counts is the arrival at the client.
//
// A fast-ingest batch may end before its commit, with a response to an earlier message. That one then counts for
// the commit. Reports of progress count for nothing.
type responses struct {
	world   *world
	byReply map[string]*owed
	open    []*owed         // in the order of their arrival; some may be settled by now
	ended   map[string]bool // the fast-ingest batches whose publisher has heard of their end
	slowest int64           // the longest wait for a response
}

// owed is a message that a process has taken.
type owed struct {
	at             *process
	since          int64
	subject, reply string
	batch          string // of a fast-ingest batch, what its reply subjects have in common
	answered       bool
}

func newResponses(w *world) *responses {
	return &responses{world: w, byReply: map[string]*owed{}, ended: map[string]bool{}}
}

// taken records a client's message that has reached a process.
func (r *responses) taken(p *process, subject, reply string) {
	isPublish := !strings.HasPrefix(subject, "$JS.") && !strings.HasPrefix(subject, "_STAN.")
	if reply == "" || !isPublish || r.world.options.Mutation != NoMutation {
		return
	}
	o := &owed{at: p, since: r.world.now, subject: subject, reply: reply}
	r.byReply[reply] = o
	if tokens := strings.Split(reply, "."); tokens[len(tokens)-1] == "$FI" { // inbox.id.flow.gaps.number.operation.$FI
		o.batch = strings.Join(tokens[:len(tokens)-5], ".")
		operation, _ := strconv.Atoi(tokens[len(tokens)-2])
		if operation != server.FastBatchOpCommit && operation != server.FastBatchOpCommitEob {
			return
		}
	}
	r.open = append(r.open, o)
}

// arrived looks at a message that has reached a client.
func (r *responses) arrived(m *outgoing) {
	o := r.byReply[m.to]
	if o == nil || o.at.host.process != o.at || strings.HasPrefix(string(m.payload), `{"type":`) {
		return
	}
	if o.answered {
		r.world.fail("second response: the publish to %s at %s gets %q %q on %s", o.subject, o.at.host.name, m.header, m.payload, o.reply)
	}
	o.answered = true
	r.slowest = max(r.slowest, r.world.now-o.since)
	if o.batch != "" {
		r.ended[o.batch] = true
	}
}

// missing names a message that was taken before a time and still waits for its response.
func (r *responses) missing(before int64) string {
	r.open = slices.DeleteFunc(r.open, func(o *owed) bool { return o.answered || r.ended[o.batch] || o.at.host.process != o.at })
	if len(r.open) == 0 || r.open[0].since >= before {
		return ""
	}
	o := r.open[0]
	return fmt.Sprintf("%s has not responded on %s to the publish to %s, which it took at %d ms", o.at.host.name, o.reply, o.subject, o.since/millisecond)
}
