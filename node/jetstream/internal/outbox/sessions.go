package outbox

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// queueCopy gives a republished message to the MQTT sessions. The zero value does nothing.
type queueCopy struct {
	command mqttlog.Command
	refusal mqttlog.Cause // why the copy is only counted, or 0
}

// admitQueueCopy returns false if the copy has to wait for space. Into is the stream that stores the message, or nil.
func (d *Drainer) admitQueueCopy(n *machine.Notice, into *machine.Stream, m *frontend.Message) (q queueCopy, done bool) {
	r := d.Account.MQTT()
	if into.FeedsSessions() || !d.publisher.QueuesRepublished(n, m.Subject) || !r.IsOpen() || !r.Queues(string(m.Subject)) {
		return q, true
	}
	q.command = mqttlog.Command{Kind: mqttlog.Publish, Flags: mqttlog.QueueCopy}
	q.command.QoS, _ = natsmap.QoS(m.Header)
	d.Batcher.MakeRoom(2 * frontend.CopiesSize(&q.command, m)) // for the stream too
	q.refusal = frontend.AdmitQueued(d.Admission, r, &q.command, m)
	if q.refusal != 0 {
		return q, !d.waitsForSpace(&d.queuesFullSince)
	}
	// A full store still passes messages to connected sessions. Those must not wait again for each message of an absent one.
	if d.Admission.FreeDisk() >= 0 && !d.Admission.StopsQueues(r) {
		d.queuesFullSince = 0
	}
	return q, true
}

// addQueueCopy never closes the open batch, so the copy shares the fate of the stream's message and of the notice.
func (d *Drainer) addQueueCopy(q *queueCopy, n *machine.Notice, m *frontend.Message) {
	switch batch := d.Batcher.Builder(); {
	case q.refusal != 0:
		count := mqttlog.Reported{Cause: q.refusal, Detail: "a message that the stream " + n.Stream + " has republished", Messages: 1}
		batch.MQTT(&mqttlog.Command{Kind: mqttlog.Report, Counts: []mqttlog.Reported{count}})
	case q.command.Kind != 0:
		batch.MQTT(&q.command)
		batch.Publish(d.Account.MQTT().QueueStream, m.Subject, m.Header, m.Payload)
		d.Batcher.NoteFanout(d.Account, m.Subject)
	}
}
