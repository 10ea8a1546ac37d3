package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

const (
	stages    = 3
	stageName = "stage"
	// batchStage sends its result as an atomic batch.
	batchStage = 1
	// stageAckWait is short, so that the jobs of the last killed workers do not prolong a trial.
	stageAckWait = time.Second
	stageWorkers = 2 // at each node
	inputPace    = 200 * time.Millisecond
	// jobNotOpen is the code of the error that tells a worker to go on.
	jobNotOpen = 20001
)

// pipeline has three stages, whose workers acknowledge a job in the publish of its result. No message has an ID. Stage i takes
// its jobs from the stream STAGEi, and the streams between the first and the last are work queues.
type pipeline struct {
	load   *load
	inputs noted[string] // that were acknowledged

	killed, slow, second atomic.Int64 // workers, and results that came second
}

func stageStream(stage int) string { return fmt.Sprint("STAGE", stage) }

func stageSubject(stage int) string { return fmt.Sprint("stage.", stage) }

func (p *pipeline) create(ctx context.Context, js jetstream.JetStream) error {
	for stage := range stages + 1 {
		config := jetstream.StreamConfig{Name: stageStream(stage), Subjects: []string{stageSubject(stage)}, AllowAtomicPublish: true}
		if stage > 0 && stage < stages {
			config.Retention = jetstream.WorkQueuePolicy
		}
		_, err := js.CreateStream(ctx, config)
		if err == nil && stage < stages {
			_, err = js.CreateConsumer(ctx, config.Name, jetstream.ConsumerConfig{
				Durable: stageName, AckWait: stageAckWait, Metadata: map[string]string{"holdfast.ack_in_publish": "true"},
			})
		}
		if err != nil {
			return fmt.Errorf("create %s: %w", config.Name, err)
		}
	}
	return nil
}

// start adds a producer and the workers of one node.
func (p *pipeline) start(js jetstream.JetStream, n *node) {
	l := p.load
	l.publishers.Go(func() {
		for i := 0; servers.Wait(l.publishing, inputPace); i++ {
			id := fmt.Sprintf("input-%s-%d", n.Name, i)
			call, cancel := context.WithTimeout(context.Background(), callTime)
			if _, err := js.Publish(call, stageSubject(0), payload(id)); err == nil {
				p.inputs.add(id)
			}
			cancel()
		}
	})
	for stage := range stages {
		for range stageWorkers {
			l.consumers.Go(func() {
				for rest(l.reading, p.work(n, stage)) {
				}
			})
		}
	}
}

// work runs a worker until it is killed, its connection fails, or reading ends. A killed worker loses its connection and
// all that it knows, before or after it has sent its result.
func (p *pipeline) work(n *node, stage int) error {
	nc, err := connect(n)
	if err != nil {
		return err
	}
	defer nc.Close()
	next, request := "$JS.API.CONSUMER.MSG.NEXT."+stageStream(stage)+"."+stageName, fmt.Appendf(nil, `{"batch":1,"expires":%d}`, callTime/2)
	for {
		job, err := p.request(nc, &nats.Msg{Subject: next, Data: request})
		if err != nil {
			return err
		}
		if job.Reply == "" { // a status
			rest(p.load.reading, nil)
			continue
		}
		fate := rand.IntN(50)
		switch {
		case p.load.publishing.Err() != nil:
		case fate == 0:
			p.killed.Add(1)
			return nil
		case fate == 1:
			p.killed.Add(1)
			for _, m := range resultOf(job, stage) {
				_ = nc.PublishMsg(m) // a killed worker learns nothing
			}
			return nil
		case fate == 2:
			p.slow.Add(1)
			servers.Wait(p.load.publishing, stageAckWait*3/2)
		}
		// A worker that gets no response tries again, although its first result may be stored.
		if p.finish(nc, job, stage) != nil {
			_ = p.finish(nc, job, stage) // otherwise the job is delivered again
		}
	}
}

// request has an inbox of its own for each request, because a delivery shows the subject of its stream.
func (p *pipeline) request(nc *nats.Conn, m *nats.Msg) (*nats.Msg, error) {
	m.Reply = nats.NewInbox()
	responses, err := nc.SubscribeSync(m.Reply)
	if err != nil {
		return nil, err
	}
	defer responses.Unsubscribe()
	if err := nc.PublishMsg(m); err != nil {
		return nil, err
	}
	call, cancel := context.WithTimeout(p.load.reading, callTime)
	defer cancel()
	return responses.NextMsgWithContext(call)
}

// resultOf returns the messages that pass a job on to the next stage. The last one acknowledges the job.
func resultOf(job *nats.Msg, stage int) []*nats.Msg {
	result := &nats.Msg{Subject: stageSubject(stage + 1), Data: job.Data, Header: nats.Header{}}
	messages := []*nats.Msg{result}
	if stage == batchStage {
		id := nats.NewInbox()
		result.Header = nats.Header{server.JSBatchId: {id}, server.JSBatchSeq: {"1"}}
		commit := nats.Header{server.JSBatchId: {id}, server.JSBatchSeq: {"2"}, server.JSBatchCommit: {"eob"}}
		messages = append(messages, &nats.Msg{Subject: result.Subject, Header: commit})
	}
	messages[len(messages)-1].Header.Set("Holdfast-Ack", job.Reply)
	return messages
}

// finish sends the result of a job. It returns nil once the job needs none any more.
func (p *pipeline) finish(nc *nats.Conn, job *nats.Msg, stage int) (err error) {
	var response *nats.Msg
	for _, m := range resultOf(job, stage) {
		if response, err = p.request(nc, m); err != nil {
			return err
		}
	}
	var ack server.JSPubAckResponse
	if err := json.Unmarshal(response.Data, &ack); err != nil {
		return err
	}
	if ack.Error != nil && ack.Error.ErrCode == jobNotOpen {
		p.second.Add(1)
		return nil
	}
	return ack.ToError()
}

// drained returns an error while a stage has jobs. A job is always in one of the stages, so their order matters.
func (p *pipeline) drained(ctx context.Context, js jetstream.JetStream) error {
	for stage := range stages {
		c, err := js.Consumer(ctx, stageStream(stage), stageName)
		if err != nil {
			return fmt.Errorf("consumer of %s: %w", stageStream(stage), err)
		}
		if info := c.CachedInfo(); info.NumPending > 0 || info.NumAckPending > 0 {
			return fmt.Errorf("%s has %d jobs to deliver and %d without a result", stageStream(stage), info.NumPending, info.NumAckPending)
		}
	}
	return nil
}

// judgePipeline reads both ends of the pipeline, and checks them.
func (r *result) judgePipeline(ctx context.Context, js jetstream.JetStream, p *pipeline) {
	read := func(stage int) ([]stored, error) {
		return readWith(ctx, func(ctx context.Context) ([]stored, error) { return contentsOf(ctx, js, stageStream(stage), "") })
	}
	inputs, ofInputs := read(0)
	outputs, ofOutputs := read(stages)
	if err := errors.Join(ofInputs, ofOutputs); err != nil {
		r.broken(comesBack, "read the pipeline: %v", err)
		return
	}
	r.say("          the pipeline has %d inputs and %d outputs; %d workers were killed, %d were slow, and %d results came second",
		len(inputs), len(outputs), p.killed.Load(), p.slow.Load(), p.second.Load())
	if len(inputs) == 0 {
		r.broken(comesBack, "the pipeline has no input")
	}
	r.checkPipeline(p.inputs.all(), inputs, outputs)
}

// checkPipeline requires exactly one output for each stored input, and that each acknowledged input is stored.
func (v *verdict) checkPipeline(acknowledged []string, inputs, outputs []stored) {
	count := func(messages []stored) map[string]int {
		counts := map[string]int{}
		for _, m := range messages {
			counts[m.id]++
		}
		return counts
	}
	in, out := count(inputs), count(outputs)
	for _, id := range acknowledged {
		if in[id] == 0 {
			v.broken(nothingLost, "the pipeline lacks its input %s", id)
		}
	}
	for _, m := range inputs {
		if out[m.id] < in[m.id] {
			v.broken(nothingLost, "the input %s of the pipeline has no output", m.id)
		}
	}
	for _, m := range outputs {
		if out[m.id] > in[m.id] {
			v.broken(nothingTwice, "the pipeline has %d outputs for %d inputs %s", out[m.id], in[m.id], m.id)
		}
	}
}
