package differential

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/wait"
)

const (
	// answerLimit bounds the wait for a response that should come. It is for a wedge, not for speed.
	answerLimit = 30 * time.Second
	// untilLimit bounds the wait for something to happen by itself.
	untilLimit = 30 * time.Second
	// probeLimit bounds one request of many that wait for a state.
	probeLimit = 100 * time.Millisecond
)

// play plays a script to its end, or to its failure.
func (s *session) play(script func(s *session)) {
	defer s.nc.Close()
	defer s.stopped()
	defer s.clear()
	defer s.stopped()
	script(s)
}

// clear deletes the streams that the script left, so that another play begins like
// this one.
func (s *session) clear() {
	for name := range s.made {
		wait.Reached(untilLimit, func() bool { return answered(s.request("$JS.API.STREAM.DELETE."+name, nil, nil)) })
	}
}

// session is one playing of a script. A script may look at the answers, but
// must not do anything that depends on which side it talks to.
type session struct {
	side *side
	nc   *nats.Conn
	// firstTerm is the side's term before the play.
	firstTerm uint64
	// name is the same on both sides and unique among tests: for streams.
	name string
	made map[string]bool // the streams that were asked for, by their names
	// listens has the subjects that were given to listen.
	listens map[string]bool

	told    []telling
	knowns  []known
	failure error
}

// telling is one thing that the script wrote down.
type telling struct {
	What   string `json:"what"`   // was asked
	Fields fields `json:"fields"` // of the answer
}

func newSession(t *testing.T, on *side) *session {
	t.Helper()
	nc, err := nats.Connect(on.url, nats.MaxReconnects(-1), nats.Timeout(answerLimit))
	if err != nil {
		t.Fatalf("connect to %s: %v", on.name, err)
	}
	name := strings.NewReplacer("/", "_", " ", "_", ".", "_", "#", "_", ">", "_", "*", "_").Replace(t.Name())
	return &session{side: on, nc: nc, firstTerm: on.term(), name: name, made: make(map[string]bool)}
}

// scriptFailed is what fail panics with.
type scriptFailed struct{}

// fail ends the script: it cannot be played to its end.
func (s *session) fail(format string, args ...any) {
	s.failure = fmt.Errorf(format, args...)
	panic(scriptFailed{})
}

func (s *session) stopped() {
	if r := recover(); r != nil {
		if _, ok := r.(scriptFailed); !ok {
			s.failure = fmt.Errorf("panic: %v", r)
		}
	}
}

// note writes down a value under a name.
func (s *session) note(what string, value any) {
	s.told = append(s.told, telling{what, fields{"": fmt.Sprint(value)}})
}

// answer is a reply as a script sees it.
type answer struct {
	header nats.Header
	body   string
	err    error
}

// object is the body as JSON.
func (a *answer) object() map[string]any {
	var decoded map[string]any
	if json.Unmarshal([]byte(a.body), &decoded) != nil {
		return nil
	}
	return decoded
}

// text is a field of the body by its path, such as "state.last_seq".
func (a *answer) text(path string) string {
	var at any = a.object()
	for name := range strings.SplitSeq(path, ".") {
		fields, ok := at.(map[string]any)
		if !ok {
			return ""
		}
		at = fields[name]
	}
	if at == nil {
		return ""
	}
	return fmt.Sprint(at)
}

// encode makes a payload of a value: a string is taken as it is.
func (s *session) encode(body any) []byte {
	switch body := body.(type) {
	case nil:
		return nil
	case string:
		return []byte(body)
	case []byte:
		return body
	}
	encoded, err := json.Marshal(body)
	if err != nil {
		s.fail("encode %v: %v", body, err)
	}
	return encoded
}

// api sends a request to $JS.API and writes the answer down. Headers are given
// as "Name: value".
func (s *session) api(subject string, body any, headers ...string) *answer {
	return s.ask("$JS.API."+subject, body, headers...)
}

// ask sends a request, or a publish, and writes the answer down.
func (s *session) ask(subject string, body any, headers ...string) *answer {
	payload := s.encode(body)
	a := s.request(subject, payload, headers)
	s.told = append(s.told, telling{describe(subject, payload, headers), a.fields()})
	return a
}

// until sends a request again and again, until good says that the answer is the
// one to write down, or too long.
func (s *session) until(subject string, body any, good func(a *answer) bool) *answer {
	payload := s.encode(body)
	var a *answer
	wait.Reached(untilLimit, func() bool {
		a = s.request("$JS.API."+subject, payload, nil)
		return good(a)
	})
	s.told = append(s.told, telling{describe(subject, payload, nil) + " (at last)", a.fields()})
	return a
}

// message is what is sent; with headers that are kept as they are written.
func message(subject string, payload []byte, headers []string) *nats.Msg {
	m := nats.NewMsg(subject)
	m.Data = payload
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ":")
		m.Header[name] = append(m.Header[name], strings.TrimPrefix(value, " "))
	}
	return m
}

func (s *session) request(subject string, payload []byte, headers []string) *answer {
	if stream, ok := strings.CutPrefix(subject, "$JS.API.STREAM.CREATE."); ok {
		s.made[stream] = true
	}
	reply, err := s.nc.RequestMsg(message(subject, payload, headers), answerLimit)
	if err != nil {
		return &answer{err: err}
	}
	a := &answer{header: reply.Header, body: string(reply.Data)}
	if changing.MatchString(subject) {
		s.settle((*settler).awaitChanges)
	} else if stream := a.text("stream"); stream != "" { // a PubAck
		s.settle(func(st *settler) error { return st.awaitConsumers(stream) })
	}
	return a
}

// changing matches the requests that change streams or consumers.
var changing = regexp.MustCompile(`\.API\.(STREAM|CONSUMER)\.(DURABLE|CREATE|UPDATE|DELETE|PAUSE)\.`)

// settle waits for all servers if the side is nats-server.
func (s *session) settle(wait func(*settler) error) {
	if s.side.settler == nil {
		return
	}
	if err := wait(s.side.settler); err != nil {
		s.fail("%v", err)
	}
}

// send publishes without waiting for an answer.
func (s *session) send(subject string, body any, headers ...string) {
	if err := s.nc.PublishMsg(message(subject, s.encode(body), headers)); err != nil {
		s.fail("publish %s: %v", subject, err)
	}
}

// ear is a subscription of the script.
type ear struct {
	session *session
	sub     *nats.Subscription
}

// listen subscribes; every nats-server knows of it when listen returns.
func (s *session) listen(subject string) *ear {
	sub, err := s.nc.SubscribeSync(subject)
	if err == nil {
		err = s.nc.FlushWithContext(timeout(answerLimit))
	}
	if err != nil {
		s.fail("subscribe %s: %v", subject, err)
	}
	if s.listens == nil {
		s.listens = map[string]bool{}
	}
	s.listens[subject] = true
	s.settle((*settler).awaitSubscriptions)
	return &ear{s, sub}
}

// leave unsubscribes, and waits until no server has a subscriber of the subject any more.
func (e *ear) leave() {
	s := e.session
	s.must(e.sub.Unsubscribe())
	for _, url := range s.nc.Servers() {
		nc, err := nats.Connect(url, nats.IgnoreDiscoveredServers())
		s.must(err)
		defer nc.Close()
		s.must(await("the subscription is gone", func() error {
			if _, err := nc.Request(e.sub.Subject, nil, probeLimit); !errors.Is(err, nats.ErrNoResponders) {
				return fmt.Errorf("a request at %s gets %v", url, err)
			}
			return nil
		}))
	}
}

// hear waits for so many messages and writes them down.
func (e *ear) hear(count int) []*nats.Msg {
	var heard []*nats.Msg
	for range count {
		m, err := e.sub.NextMsg(answerLimit)
		what := fmt.Sprintf("message %d on %s", len(heard)+1, e.sub.Subject)
		if err != nil {
			e.session.told = append(e.session.told, telling{what, fields{"": "<none: " + err.Error() + ">"}})
			return heard
		}
		heard = append(heard, m)
		all := (&answer{header: m.Header, body: string(m.Data)}).fields()
		all["subject"] = m.Subject
		e.session.told = append(e.session.told, telling{what, all})
	}
	return heard
}

// describe is how a request is named in a report.
func describe(subject string, payload []byte, headers []string) string {
	text := subject
	if len(headers) > 0 {
		text += fmt.Sprintf(" %q", headers)
	}
	if body := string(payload); len(body) > 300 {
		text += " " + body[:300] + "…"
	} else if body != "" {
		text += " " + body
	}
	return text
}
