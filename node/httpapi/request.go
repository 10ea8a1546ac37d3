package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"mime"
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/httpapi/logins"
)

// A longer line than max_control_line would make the NATS server close the session, which other requests share.
const (
	maxSubjectBytes = server.MAX_CONTROL_LINE_SIZE - 256 // the rest is for the inbox and the sizes
	maxNameBytes    = 2048                               // of what a caller names; an object's name grows by a third
)

// request is an HTTP request of a caller who has logged in.
type request struct {
	*logins.Call
	api      *api
	http     *http.Request
	response http.ResponseWriter
	// endTurn lets a read stop counting against maxReads.
	endTurn func()
	holder  holder
}

func (r *request) writes() bool {
	return r.http.Method != http.MethodGet && r.http.Method != http.MethodHead
}

// run runs a handler, and sends its value.
func (r *request) run(serve handler) (err error) {
	if err := cmp.Or(checkNames(r.http), checkForm(r.http)); err != nil {
		return err
	}
	if !r.writes() {
		r.endTurn, err = r.api.reads.take(r, r.User)
		if err != nil {
			return err
		}
		defer r.endTurn()
	}
	value, err := serve(r)
	if err != nil || value == nil {
		return err
	}
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return r.send(append(body, '\n'), func() { r.response.Header().Set("Content-Type", "application/json") })
}

// send responds with a body, after describe has set its headers. The caller may read slowly, so the body counts against
// the node's budget, and the read gives up its turn. After an error, nothing is sent yet.
func (r *request) send(body []byte, describe func()) error {
	if len(body) > smallResponseBytes {
		give, err := r.api.responses.take(r.holder, int64(len(body)))
		if err != nil {
			return err
		}
		defer give()
	}
	r.endTurn()
	describe()
	_, _ = r.response.Write(body) // an error means that the caller has gone
	return nil
}

// try runs a step whose missing permission does not end the request.
func (r *request) try(step func(*request) error) error {
	return r.Do(r, func(call *logins.Call) error { return step(r.in(call)) })
}

// tryIfAllowed is try for a step that publishes to a subject. It spares the server's log a refusal that is certain.
func (r *request) tryIfAllowed(subject string, step func(*request) error) error {
	if !r.Permissions().MayPublish(subject) {
		return logins.Forbidden(subject)
	}
	return r.try(step)
}

// in returns the request with another call.
func (r *request) in(call *logins.Call) *request {
	inner := *r
	inner.Call = call
	return &inner
}

// ask makes a request to the JetStream API, and decodes the response into result. The body may be nil.
func (r *request) ask(subject string, body, result any) (err error) {
	var payload []byte
	if body != nil {
		if payload, err = json.Marshal(body); err != nil {
			return err
		}
	}
	response, err := r.Request(subject, payload)
	if err != nil {
		return err
	}
	var outcome struct{ Error *jetstream.APIError }
	if bytes.Contains(response, []byte(`"error"`)) { // so most responses are decoded only once
		err = json.Unmarshal(response, &outcome)
	}
	if outcome.Error != nil {
		return outcome.Error
	}
	if err = cmp.Or(err, json.Unmarshal(response, result)); err != nil {
		return fmt.Errorf("read the response on %s: %w", subject, err)
	}
	return nil
}

// name returns a part of the path.
func (r *request) name(part string) string { return r.http.PathValue(part) }

func (r *request) query(name string) string { return r.http.URL.Query().Get(name) }

// number returns a parameter of the query, or fallback without it.
func (r *request) number(name string, fallback, least, most uint64) (uint64, error) {
	text := r.query(name)
	if text == "" {
		return fallback, nil
	}
	return parseNumber(name, text, least, most)
}

func parseNumber(name, text string, least, most uint64) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n < least || n > most {
		return 0, failf(http.StatusBadRequest, "%s is %q, but must be a number from %d to %d", name, text, least, most)
	}
	return n, nil
}

// preview returns the number of bytes to which the caller wants payloads cut.
func (r *request) preview() (int, error) {
	n, err := r.number("preview", math.MaxInt32, 0, math.MaxInt32)
	return int(n), err
}

// withBody reads the body, and counts it against the node's budget while use runs.
func (r *request) withBody(limit int64, use func([]byte) (any, error)) (any, error) {
	size := r.http.ContentLength
	if size > limit {
		return nil, bodyError(&http.MaxBytesError{Limit: limit})
	}
	if size < 0 {
		size = limit
	}
	reader := http.MaxBytesReader(r.response, r.http.Body, limit)
	var body bytes.Buffer
	if _, err := body.ReadFrom(io.LimitReader(reader, smallBodyBytes+1)); err != nil {
		return nil, bodyError(err)
	}
	if body.Len() > smallBodyBytes {
		give, err := r.api.bodies.take(r.holder, size)
		if err != nil {
			return nil, err
		}
		defer give()
		if _, err := body.ReadFrom(reader); err != nil {
			return nil, bodyError(err)
		}
	}
	return use(body.Bytes())
}

func bodyError(err error) error {
	if exceeded, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return failf(http.StatusRequestEntityTooLarge, "the body is larger than %d bytes", exceeded.Limit)
	}
	return failf(http.StatusBadRequest, "read the body: %v", err)
}

// extendDeadline gives a long request the time for one more step.
func (r *request) extendDeadline() {
	_ = http.NewResponseController(r.response).SetWriteDeadline(time.Now().Add(time.Minute)) // it fails only if the caller has gone
}

// download makes the response a file that no browser renders.
func (r *request) download(size uint64, name string) {
	r.attach("application/octet-stream", name)
	r.response.Header().Set("Content-Length", strconv.FormatUint(size, 10))
}

// attach makes the response a file to be saved.
func (r *request) attach(contentType, name string) {
	header := r.response.Header()
	header.Set("Content-Type", contentType)
	header.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": path.Base(name)}))
}

// checkNames refuses the names of a path that would not be one token of a subject, or that are too long.
func checkNames(r *http.Request) error {
	for _, part := range []string{"stream", "consumer", "bucket"} {
		if name := r.PathValue(part); name != "" && !isName(name) {
			return failf(http.StatusBadRequest, "%q cannot be the name of a %s", name, part)
		}
	}
	if len(r.PathValue("key"))+len(r.PathValue("object")) > maxNameBytes {
		return failf(http.StatusBadRequest, "the name is longer than %d bytes; use a NATS client", maxNameBytes)
	}
	return nil
}

// checkForm refuses a request of which a part would be ignored, and whose success would therefore mislead.
func checkForm(r *http.Request) error {
	_, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return failf(http.StatusBadRequest, "the query is malformed: %v; write %% as %%25 and ; as %%3B", err)
	}
	hasBody := r.Method == http.MethodPut || r.Method == http.MethodPost
	if hasBody && r.Header.Get("Content-Range") != "" {
		return failf(http.StatusBadRequest, "Content-Range is not supported; send the whole body in one request")
	}
	return nil
}

func isName(name string) bool {
	return name != "" && len(name) <= server.JSMaxNameLen && !strings.ContainsAny(name, ".*>/\\ \t\r\n\f")
}

// checkFilter refuses a text that is no subject. It allows wildcards.
func checkFilter(filter string) error {
	breaksLine := func(r rune) bool { return r == ' ' || unicode.IsControl(r) }
	switch {
	case len(filter) > maxNameBytes:
		return failf(http.StatusBadRequest, "the subject is longer than %d bytes; use a NATS client", maxNameBytes)
	case !server.IsValidSubject(filter) || strings.ContainsFunc(filter, breaksLine):
		return failf(http.StatusBadRequest, "%q is not a subject; write one without blanks and empty tokens, such as orders.new", filter)
	}
	return nil
}
