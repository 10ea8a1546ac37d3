package simulation

import (
	"encoding/json"
	"strings"
	"testing"

	"holdfast/test/tier"

	"github.com/nats-io/nats-server/v2/server"
)

// pipeline is a series of requests for the stream @, with the error code that each gets in this order.
var pipeline = []struct {
	subject, payload string
	code             server.ErrorIdentifier
}{
	{"STREAM.DELETE.@", "", server.JSStreamNotFoundErr},
	{"STREAM.CREATE.@", `{"name":"@"}`, 0},
	{"CONSUMER.DELETE.@.c", "", server.JSConsumerNotFoundErr},
	{"CONSUMER.CREATE.@.c", `{"stream_name":"@","config":{"durable_name":"c"}}`, 0},
	{"CONSUMER.INFO.@.c", "", 0},
	{"STREAM.DELETE.@", "", 0},
	{"STREAM.INFO.@", "", server.JSStreamNotFoundErr},
}

func TestPipelinedRequestsKeepTheirOrderWhenTheLeaderDies(t *testing.T) {
	tier.Long(t)
	defer reportViolation(t)
	w := calmWorld(t, 1, func(p *plan) { p.publishers, p.senders, p.latency = 0, true, 10*millisecond })
	w.makeRoom(len(w.hosts))
	w.runUntil(4*second, nil)
	for round := range int64(12) {
		leader, open := w.leader().host, 0
		for _, h := range w.besides(leader) {
			name := strings.NewReplacer("@", "P"+h.name)
			for i, step := range pipeline {
				r := &request{subject: "$JS.API." + name.Replace(step.subject), payload: []byte(name.Replace(step.payload))}
				r.answer = func(m *outgoing) bool {
					response := server.ApiResponse{Error: &server.ApiError{}}
					if m == nil || json.Unmarshal(m.payload, &response) != nil || response.Error.ErrCode != uint16(step.code) {
						t.Fatalf("round %d, request %d at %s: got %v, want the code %d", round, i+1, h.name, response.Error, step.code)
					}
					open--
					return true
				}
				open++
				w.clients.topics[0].senders[h.number].client.ask(r, 3*second)
			}
		}
		w.runUntil(w.now+round*2*millisecond, nil)
		w.killProcess(leader)
		leader.restart(second)
		if w.runUntil(w.now+4*second, nil); open > 0 {
			t.Fatalf("round %d: %d requests have no response", round, open)
		}
	}
}
