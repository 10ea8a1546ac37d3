package httpapi

import (
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The writes of the jetstream package take no message ID, and need a permission to read the bucket's info. So a write is
// a plain publish here, and checks its names itself.
var bucketName, keyName = regexp.MustCompile(`^[-\w]+$`), regexp.MustCompile(`^[-/=\w]+(\.[-/=\w]+)*$`)

func putKey(r *request) (any, error) {
	return r.withBody(r.MaxPayload(), func(body []byte) (any, error) {
		ack, err := writeKey(r, &nats.Msg{Header: nats.Header{}, Data: body})
		if err == nil {
			r.response.Header().Set("ETag", etag(ack.Sequence))
		}
		return ack, err
	})
}

func deleteKey(r *request) (any, error) {
	return writeKey(r, &nats.Msg{Header: nats.Header{operationHeader: {"DEL"}}})
}

// writeKey stores a message as the next revision of the key in the path.
func writeKey(r *request, m *nats.Msg) (*jetstream.PubAck, error) {
	bucket, key := r.name("bucket"), r.name("key")
	if !bucketName.MatchString(bucket) {
		return nil, jetstream.ErrInvalidBucketName
	}
	if !keyName.MatchString(key) {
		return nil, failf(http.StatusBadRequest, "%q cannot be a key; use letters, digits, - _ / and =, with single dots between them", key)
	}
	m.Subject = "$KV." + bucket + "." + key
	expected, err := expectedRevision(r, m.Subject)
	if err != nil {
		return nil, err
	}
	if expected != "" {
		m.Header.Set(jetstream.ExpectedLastSubjSeqHeader, expected)
	}
	return store(r, withIdempotencyKey(r, m))
}

// expectedRevision returns the revision that a key must have for a write, or "" if the request has no condition.
func expectedRevision(r *request, subject string) (string, error) {
	match, noneMatch := r.http.Header.Get("If-Match"), r.http.Header.Get("If-None-Match")
	if single, err := strconv.ParseUint(strings.Trim(match, `"`), 10, 63); err == nil && noneMatch == "" {
		return strconv.FormatUint(single, 10), nil
	}
	if match == "" && noneMatch == "" {
		return "", nil
	}
	last, exists, err := lastRevision(r, subject)
	if err != nil { // nothing is written yet, so the outcome is known
		return "", r.api.explain(err, false)
	}
	matches := func(list string) bool { return exists && hasTag(list, last) }
	if (match != "" && !matches(match)) || matches(noneMatch) {
		return "", failf(http.StatusPreconditionFailed, "the key does not meet the condition; its last revision is %d", last)
	}
	return strconv.FormatUint(last, 10), nil
}

// lastRevision returns the sequence of a key's last message or 0, and whether that message is a value.
func lastRevision(r *request, subject string) (last uint64, exists bool, err error) {
	err = r.try(func(r *request) error {
		stream, err := r.JS.Stream(r, bucketPrefix+r.name("bucket"))
		if err != nil {
			return err
		}
		m, err := stream.GetLastMsgForSubject(r, subject)
		if err == nil {
			last, exists = m.Sequence, !isMarker(m)
		}
		return err
	})
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return 0, false, nil
	}
	return last, exists, err
}
