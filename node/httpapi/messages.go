package httpapi

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/internal/header"
	"holdfast/node/httpapi/internal/readings"
	"holdfast/node/machine"
)

// A page of messages ends once it has read maxReadBytes, or holds maxPageBytes.
const maxReadBytes, maxPageBytes = 16 << 20, 1 << 20

// message is a stored message.
type message struct {
	Seq        uint64      `json:"seq"`
	Time       time.Time   `json:"time"`                 // of its arrival
	OriginTime time.Time   `json:"origin_time,omitzero"` // the time of its row, if that is earlier
	Subject    string      `json:"subject"`
	Sender     string      `json:"sender,omitempty"`
	Client     string      `json:"client,omitempty"` // the ID that the sender's device has chosen
	Headers    nats.Header `json:"headers,omitempty"`
	Size       int         `json:"size"` // of the whole payload
	Data       []byte      `json:"data"`

	headerBytes int
}

// shorten cuts the payload, and frees the rest of it.
func (m *message) shorten(size int) {
	if len(m.Data) > size {
		m.Data = bytes.Clone(m.Data[:size])
	}
}

func messageGetSubject(stream string) string { return fmt.Sprintf(server.JSApiMsgGetT, stream) }

// fetch gets one message, or nil if there is none. It uses no direct get, because that mixes its own headers into those
// of the message.
func fetch(r *request, stream string, which server.JSApiMsgGetRequest) (*message, error) {
	var response server.JSApiMsgGetResponse
	err := r.ask(messageGetSubject(stream), which, &response)
	if hasCode(err, server.JSNoMessageFoundErr) {
		return nil, nil
	}
	if err != nil || response.Message == nil {
		return nil, err
	}
	return messageOf(r, stream, response.Message)
}

func messageOf(r *request, stream string, stored *server.StoredMsg) (*message, error) {
	m := &message{
		Seq: stored.Sequence, Time: stored.Time, Subject: stored.Subject, Headers: parseHeaders(stored.Header),
		Size: len(stored.Data), Data: orEmpty(stored.Data), headerBytes: len(stored.Header),
	}
	if !header.HasOrigin(stored.Header) {
		return m, nil
	}
	claims, err := inspect(r, func(a *machine.Account) []byte {
		if s := a.Stream(stream); s != nil {
			return vouchedClaims(s)(stored.Sequence, stored.Header)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if sender := header.SenderOf(claims); sender.String() != "" {
		m.Sender, m.Client = sender.String(), sender.Client
	}
	row := readings.Row{Arrival: stored.Time, Header: claims}
	if at := row.Time(); at.Before(stored.Time) {
		m.OriginTime = at
	}
	return m, nil
}

// parseHeaders takes a line without a colon for a name. The parser of nats.go would fail, but a malformed message is
// the very one that becomes a dead letter.
func parseHeaders(block []byte) nats.Header {
	headers := nats.Header{}
	for s := header.Scan(block); s.NextLine(); {
		if name := string(s.Name()); name != "" {
			headers.Add(name, strings.TrimLeft(string(s.Value()), " \t"))
		}
	}
	return headers
}

// orEmpty keeps an empty payload from becoming null in JSON.
func orEmpty(data []byte) []byte {
	if data == nil {
		return []byte{}
	}
	return data
}

func getMessage(r *request) (any, error) {
	seq, err := parseNumber("the sequence", r.name("seq"), 1, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	m, err := fetch(r, r.name("stream"), server.JSApiMsgGetRequest{Seq: seq})
	if err == nil && m == nil {
		err = failf(http.StatusNotFound, "stream %q has no message %d", r.name("stream"), seq)
	}
	return m, err
}

// messagePage is a part of a stream.
type messagePage struct {
	Items []*message `json:"items"`
	// Next is the sequence at which the next page begins, or 0 after the last.
	Next uint64 `json:"next,omitempty"`
}

// getMessages serves a page of JSON, or a whole range as CSV. Each takes its own parameters.
func getMessages(r *request) (any, error) {
	switch format := r.query("format"); format {
	case "", "json":
		return takes(selectionParameters+" seq time order limit preview format", listMessages)(r)
	case "csv":
		return takes(selectionParameters+" fields decimal format", exportMessages)(r)
	default:
		return nil, failf(http.StatusBadRequest, "format is %.100q, but must be json or csv", format)
	}
}

func listMessages(r *request) (any, error) {
	order := cmp.Or(r.query("order"), "oldest")
	limit, badLimit := r.number("limit", defaultRows, 1, maxRows)
	preview, badPreview := r.preview()
	which, badSelection := r.selection()
	if err := errors.Join(badSelection, badLimit, badPreview); err != nil {
		return nil, err
	}
	if order != "oldest" && order != "newest" {
		return nil, failf(http.StatusBadRequest, "order is %q, but must be oldest or newest", order)
	}
	backward := order == "newest"
	first, last, err := rangeOf(r, backward)
	if err != nil {
		return nil, err
	}
	p := messagePage{Items: []*message{}}
	read, held := 0, 0
	w := &walk{request: r, stream: which.stream, filter: which.filters[0], preview: preview, visit: func(m *message) bool {
		if len(p.Items) == int(limit) || read >= maxReadBytes || held >= maxPageBytes {
			p.Next = m.Seq
			return false
		}
		p.Items = append(p.Items, m)
		read += m.headerBytes + m.Size
		held += m.headerBytes + len(m.Data)
		return true
	}}
	switch {
	case len(which.filters) > 1 || which.byOriginal || !which.since.IsZero() || !which.until.IsZero():
		err = w.scan(which, first, last, backward)
	case backward:
		err = w.backward(first, last)
	default:
		err = w.forward(first)
	}
	return p, err
}

// rangeOf returns the sequences that the parameters seq and time leave to a page. Both are included. A page that goes
// backward from a time has the messages before that time.
func rangeOf(r *request, backward bool) (first, last uint64, err error) {
	const end = math.MaxInt64
	seq, badSeq := r.number("seq", 0, 1, end)
	at, badTime := r.time("time")
	if err := errors.Join(badSeq, badTime); err != nil {
		return 0, 0, err
	}
	if !at.IsZero() && seq == 0 {
		m, err := fetch(r, r.name("stream"), server.JSApiMsgGetRequest{StartTime: &at, NextFor: ">"})
		switch {
		case err != nil:
			return 0, 0, err
		case m == nil:
			seq = end
		case backward:
			return 1, m.Seq - 1, nil
		default:
			seq = m.Seq
		}
	}
	if backward {
		return 1, cmp.Or(seq, end), nil
	}
	return max(seq, 1), end, nil
}
