package regression

import (
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
)

type streamKind string

const (
	noStream    streamKind = "no stream"
	plainStream streamKind = "plain stream"
	lastValue   streamKind = "last value"
	noAck       streamKind = "no_ack"
	workQueue   streamKind = "work queue"
)

// presence says what the receiver does while the messages are sent.
type presence string

const (
	connected presence = "connected"
	absent    presence = "absent"
	slow      presence = "slow" // its window holds one message, and is full
)

// flow is a trial in which one sender publishes bursts to one receiver.
type flow struct {
	sender   senderKind
	stream   streamKind
	receiver receiverKind
	presence presence
	rights   string
}

// burst has the last tokens of the subjects of a burst. A user with narrow rights may not read "secret".
var burst = []string{"begin", "data", "secret", "end"}

// isStored reports whether a flow's stream, if it has one, takes that subject of a burst.
func isStored(token string) bool { return token == "data" || token == "secret" }

func flows() (all []trial) {
	for _, sender := range senderKinds {
		for _, stream := range []streamKind{noStream, plainStream, lastValue, noAck, workQueue} {
			for _, receiver := range receiverKinds {
				for _, presence := range []presence{connected, absent, slow} {
					if sender.worksWith(stream) && receiver.worksWith(stream, presence) {
						all = append(all, flow{sender, stream, receiver, presence, fullRights}, flow{sender, stream, receiver, presence, narrowRights})
					}
				}
			}
		}
	}
	return all
}

func (f flow) String() string {
	return fmt.Sprintf("%s, %s, %s, %s, %s", f.sender, f.stream, f.receiver, f.presence, f.rights)
}

// flowRun is a flow on one node.
type flowRun struct {
	flow
	*fixture
	lastSeq uint64 // that the stream reaches with the messages sent so far
}

func (f flow) run(on *fixture) outcome {
	r := &flowRun{flow: f, fixture: on}
	r.createStream()
	from := r.newSender()
	to := r.newReceiver()
	to.connect()
	if f.presence == absent {
		to.leave()
	}
	if f.presence == slow {
		to.(windowed).fillWindow()
	}
	r.settle()

	// The second burst overwrites the first in a stream of last values. The barriers decide who has got the first by then.
	for _, round := range []string{"1", "2"} {
		for _, token := range burst {
			if isStored(token) {
				r.lastSeq++
			}
			from.send(token, token+round)
			// Here stored and unstored messages would race although they have the same QoS.
			if f.sender == deviceRepublish {
				r.awaitQueued(from)
			}
		}
		r.awaitQueued(from)
		if f.presence == connected {
			to.catchUp()
		}
	}

	if f.presence == absent {
		to.connect()
	}
	to.catchUp()
	from.collectResponses()
	return r.seen
}

func (r *flowRun) createStream() {
	if r.stream == noStream {
		return
	}
	config := jetstream.StreamConfig{Name: r.id, Subjects: []string{r.subject("out.data"), r.subject("out.secret"), r.subject("timer.*")}}
	config.AllowMsgSchedules = r.sender == schedule
	switch r.stream {
	case lastValue:
		config.MaxMsgsPerSubject = 1
	case noAck:
		config.NoAck = true
	case workQueue:
		config.Retention = jetstream.WorkQueuePolicy
	}
	// Only the newer API of the client knows schedules.
	js, err := jetstream.New(r.nc, jetstream.WithDefaultTimeout(servers.Timeout))
	check(r.t, err)
	_, err = js.CreateStream(r.t.Context(), config)
	check(r.t, err)
}

// awaitQueued returns when each message of the sender has its place in the receiver's queues.
func (r *flowRun) awaitQueued(from sender) {
	from.flush()
	r.awaitStored()
	r.settle()
}

func (r *flowRun) awaitStored() {
	if r.stream == noStream {
		return
	}
	check(r.t, servers.Await(r.t.Context(), servers.Timeout, 10*time.Millisecond, func() error {
		info, err := r.js.StreamInfo(r.id)
		if err == nil && info.State.LastSeq != r.lastSeq {
			return fmt.Errorf("the stream has stored %d messages, want %d", info.State.LastSeq, r.lastSeq)
		}
		return err
	}))
}

// noteArrival records a message that has come through a subscription.
func (r *flowRun) noteArrival(name string, qos byte) {
	r.seen.arrivals = append(r.seen.arrivals, arrival{name, qos})
	if r.rights == narrowRights && strings.HasPrefix(name, "secret") {
		r.seen.forbidden = append(r.seen.forbidden, name)
	}
}
