// Package topics reads the retained messages of MQTT as a tree, one page of one level at a time. It takes many short turns of
// the loop, so that a level with 100,000 topics delays no client.
package topics

import (
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker"
	"holdfast/node/status/collect/streamstats"
)

// Tree reads one member's state. Its methods fail if the loop is blocked or has ended.
type Tree struct {
	Loop  streamstats.Loop
	Clock streamstats.Clock
	// Broker returns that of an account as the NATS server names it, or nil. Only the loop calls it.
	Broker func(account string) *broker.Broker
}

// Reader is who looks at the tree.
type Reader struct {
	Account string
	// MayReceive checks a subject. It is nil if the reader may see all.
	MayReceive func(subject string) bool
}

func (r *Reader) sees(subject string) bool { return r.MayReceive == nil || r.MayReceive(subject) }

// Query asks for a page of the levels that follow a prefix.
type Query struct {
	Reader
	Prefix       string // "" or the beginning of topics, up to and with a slash
	After        string // the Next of the previous page
	Match        string // a part of the level, in lower case
	Limit        int
	PreviewBytes int
}

// Topic is a place in the tree.
type Topic struct {
	Topic    string `json:"topic"`
	Below    int    `json:"below"` // the retained messages whose topics continue this one
	Retained *Value `json:"retained,omitempty"`

	token, subject string
}

// Value is a retained message.
type Value struct {
	Time time.Time `json:"time"`
	QoS  byte      `json:"qos"`
	Size int       `json:"size"` // of the whole payload
	Data []byte    `json:"data"`
}

// Page is a part of a level, in the order of the subjects.
type Page struct {
	Items []Topic `json:"items"`
	Next  string  `json:"next,omitempty"`
}

// The errors that are not those of the loop.
var (
	ErrTopic      = errors.New("that is no topic")
	ErrUnreadable = errors.New("a retained message is corrupt at this node, and waits for its repair")
)

// subjectOfPrefix returns the subject that a Query.Prefix stands for, or "" for the root.
func subjectOfPrefix(prefix string) (string, error) {
	if prefix != "" && !strings.HasSuffix(prefix, "/") {
		return "", fmt.Errorf("%w: the prefix must be empty or end with a slash", ErrTopic)
	}
	// A last level is added, because the first level may be empty, and the empty topic has no subject.
	subject, err := natsmap.Subject(prefix + "x")
	if err != nil {
		return "", fmt.Errorf("%w: %v", ErrTopic, err)
	}
	return strings.TrimSuffix(strings.TrimSuffix(subject, "x"), "."), nil
}

// List returns a page. A level is on it only if the reader may see its own message, or one below it.
func (t Tree) List(q Query) (Page, error) {
	parent, err := subjectOfPrefix(q.Prefix)
	if err != nil {
		return Page{}, err
	}
	s := &search{Query: q, parent: parent, found: []Topic{}}
	if _, err := streamstats.Gather(t.Loop, s.steps, func(step struct{}) struct{} { return step }); err != nil {
		return Page{}, err
	}
	page := Page{Items: s.found}
	if len(s.found) > q.Limit {
		page = Page{Items: s.found[:q.Limit], Next: s.found[q.Limit-1].token}
	}
	if err := t.readValues(&q.Reader, page.Items, q.PreviewBytes); err != nil {
		return Page{}, err
	}
	return page, nil
}

// Get returns the retained message of a topic, or nil if the reader sees none.
func (t Tree) Get(reader Reader, topic string, mostBytes int) (*Value, error) {
	subject, err := natsmap.Subject(topic)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrTopic, err)
	}
	rows := []Topic{{subject: subject}}
	if err := t.readValues(&reader, rows, mostBytes); err != nil {
		return nil, err
	}
	return rows[0].Retained, nil
}

// readValues fills in the retained messages. After an error, the loop may still change the rows.
func (t Tree) readValues(reader *Reader, rows []Topic, mostBytes int) error {
	for len(rows) > 0 {
		done, err := streamstats.VisitOnce(t.Loop, func(*machine.Machine) int { return t.readSome(reader, rows, mostBytes) })
		if err != nil {
			return err
		}
		if done == 0 {
			return ErrUnreadable
		}
		rows = rows[done:]
	}
	return nil
}

// readSome returns the number of rows that it has dealt with in one turn. It stops before a corrupt message.
func (t Tree) readSome(reader *Reader, rows []Topic, mostBytes int) (done int) {
	const rowsPerTurn, bytesPerTurn = 16, 256 << 10
	b, at := t.Broker(reader.Account), streamstats.MomentOf(t.Clock)
	if b == nil {
		return len(rows)
	}
	for bytes := 0; done < min(len(rows), rowsPerTurn) && bytes < bytesPerTurn; done++ {
		row := &rows[done]
		if !reader.sees(row.subject) {
			continue
		}
		value, readable := b.Retained(row.subject, mostBytes)
		if !readable {
			break
		}
		if value != nil {
			row.Retained = &Value{Time: at.Date(value.Stored), QoS: value.QoS, Size: value.Size, Data: append([]byte{}, value.Payload...)}
			bytes += value.Size
		}
	}
	return done
}

// search finds the first levels of a page, and one more.
type search struct {
	Query
	parent string
	found  []Topic // sorted
}

// visitsPerStep makes a turn of the loop take some hundred microseconds.
const visitsPerStep = 8

func (s *search) steps(m *machine.Machine) iter.Seq[struct{}] {
	return func(yield func(struct{}) bool) {
		visits, ended := 0, false
		goesOn := func() bool {
			visits++
			ended = ended || (visits%visitsPerStep == 0 && !yield(struct{}{}))
			return !ended
		}
		for _, r := range streamstats.RegistriesOf(m, s.Account) {
			for token := range r.RetainedChildren(s.parent, s.After) {
				if s.wants(token) {
					s.add(r, token, goesOn)
				}
				if len(s.found) > s.Limit || !goesOn() {
					return
				}
			}
		}
	}
}

func levelOf(token string) string { return natsmap.Filter{Pattern: token}.String() }

func (s *search) wants(token string) bool {
	return token != s.After && (s.Match == "" || strings.Contains(strings.ToLower(levelOf(token)), s.Match))
}

func (s *search) add(r *machine.MQTTRegistry, token string, goesOn func() bool) {
	row := Topic{Topic: s.Prefix + levelOf(token), token: token, subject: token}
	if s.parent != "" {
		row.subject = s.parent + "." + token
	}
	row.Below = s.countBelow(r, row.subject, goesOn)
	if _, isRetained := r.RetainedAt(row.subject); row.Below > 0 || isRetained && s.sees(row.subject) {
		s.found = append(s.found, row)
	}
}

// countBelow counts the retained messages below a subject that the reader sees.
func (s *search) countBelow(r *machine.MQTTRegistry, subject string, goesOn func() bool) (count int) {
	if s.MayReceive == nil {
		return r.CountRetainedBelow(subject)
	}
	for below := range r.RetainedBelow(subject) {
		if s.MayReceive(string(below)) {
			count++
		}
		if !goesOn() {
			break
		}
	}
	return count
}
