package stan

import (
	"bytes"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/stan/stanmap"
	"holdfast/internal/stan/stanpb"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// publisher stores the messages of clients in the streams of their channels.
type publisher struct {
	*shared
	dispatcher *dispatcher
	channels   *channels

	scratch []byte
}

// channelOf decodes and checks a publish. It returns the channel, or else the channel's opening.
func (p *publisher) channelOf(m *frontend.Message) (publish, *channelState, *opening) {
	request, ok := decodePublish(m.Payload)
	client := p.registry.Connection(request.connID)
	if len(request.connID) == 0 {
		client = p.registry.Client(request.clientID)
	}
	if !ok || client == nil || len(request.guid) == 0 {
		return request, nil, refused(errInvalidPublish)
	}
	if !bytes.Equal(m.Subject[len(p.subjects.publish):], request.channel) { // permissions see only the subject
		return request, nil, refused(errOtherChannel)
	}
	if state := p.channels.find(request.channel); state != nil {
		return request, state, nil
	}
	name := string(request.channel)
	if !stanmap.ValidChannel(name) {
		return request, nil, refused(errInvalidPublish)
	}
	return request, nil, p.channels.open(name)
}

// prepare begins to open the channel of a publish, if necessary.
func (p *publisher) prepare(m *frontend.Message) *opening {
	_, _, needs := p.channelOf(m)
	return needs
}

// publish adds a message to the open batch, or returns the opening of its channel.
func (p *publisher) publish(m *frontend.Message) *opening {
	request, state, needs := p.channelOf(m)
	if needs != nil {
		return needs
	}
	p.Traffic.InMsgs++
	p.Traffic.InBytes += int64(len(m.Payload))
	stream := p.Machine.StreamOf(state.channel.Stream)
	p.scratch = stanmap.AppendReplyHeader(p.scratch[:0], request.reply)
	subject, header := state.subjectIn(stream), p.scratch
	size := len(header) + len(request.data)
	p.batcher.MakeRoom(size + len(subject) + frontend.CommandOverhead)
	switch {
	case stream.Migration().Open:
		return refused(errMigrating)
	case stream.Config().Retention != server.LimitsPolicy: // the stream would drop what no JetStream consumer wants
		return refused(fmt.Sprintf(errUnfitStream, stream.Name()))
	case p.admission.Overloaded():
		return refused(errBusy)
	case !p.admission.TakeMessageMemory(stream, subject, header):
		return refused(errNoMemory)
	case !p.admission.TakeDiskFor(stream, frontend.DiskBytes(size, len(subject))):
		return refused(errNoDisk)
	}
	p.batcher.Builder().Publish(stream.Incarnation(), subject, header, request.data)
	p.dispatcher.want(state.channel)
	p.scratch = append(append(p.scratch[:0], m.Reply...), request.guid...)
	p.batcher.WaitFor(frontend.Waiter{Completion: p, Number: uint64(len(m.Reply))}, p.scratch)
	return nil
}

// Applied sends the PubAck. The data is the reply subject, whose length is w.Number, and the guid.
func (p *publisher) Applied(w *frontend.Waiter, data []byte, result *machine.Result) bool {
	reply, guid := data[:w.Number], data[w.Number:]
	var response []byte
	switch {
	case result.Stream == nil:
		response = stanpb.Marshal(&stanpb.PubAck{Guid: string(guid), Error: errChannelDeleted})
	case result.Err != nil:
		response = stanpb.Marshal(&stanpb.PubAck{Guid: string(guid), Error: errorOf(result)})
	default:
		p.scratch = appendPubAck(p.scratch[:0], guid)
		response = p.scratch
	}
	// The Batcher takes all of the data for the reply subject of the current request.
	if mayReply(reply) && !p.requests.Respond(data, nil, response) {
		p.Bus.Publish(reply, nil, nil, response)
	}
	return len(reply) > 0
}

// Refused leaves the publish to the next leader.
func (p *publisher) Refused(*frontend.Waiter) {}
