package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/node/httpapi/logins"
)

// operationHeader marks the message that deletes a key.
const operationHeader = "KV-Operation"

// revision is one state of a key.
type revision struct {
	Key      string    `json:"key"`
	Revision uint64    `json:"revision"`
	Time     time.Time `json:"time"`
	Deleted  bool      `json:"deleted,omitempty"`
	Size     int       `json:"size"` // of the whole value
	Data     []byte    `json:"data"`
}

// withValue adds the beginning of a value.
func (v revision) withValue(value []byte) *revision {
	v.Size, v.Data = len(value), append([]byte{}, value[:min(len(value), previewBytes)]...)
	return &v
}

// previewBytes is how much of each value a list has.
const previewBytes = 256

// listKeys lists the keys of a bucket, with those that are deleted and still have their marker.
func listKeys(r *request) (any, error) {
	w, err := r.window()
	if err != nil {
		return nil, err
	}
	name := bucketPrefix + r.name("bucket")
	stream, err := r.JS.Stream(r, name)
	if err != nil {
		return nil, err
	}
	keyOf := func(subject string) string {
		_, key, _ := strings.Cut(subject[len("$KV."):], ".")
		return key
	}
	subjects, err := subjectsOf(r, w, name, "$KV.*.>", keyOf) // a mirror has the subjects of its origin
	if err != nil {
		return nil, err
	}
	return lastOfEach(r, stream, subjects, func(row subjectRow, m *jetstream.RawStreamMsg) *revision {
		return revision{Key: row.name, Revision: m.Sequence, Time: m.Time, Deleted: isMarker(m)}.withValue(m.Data)
	})
}

// isMarker reports whether a message says that its key is deleted or has expired, as the jetstream package reads it.
func isMarker(m *jetstream.RawStreamMsg) bool {
	if operation := m.Header.Get(operationHeader); operation != "" {
		return operation == "DEL" || operation == "PURGE"
	}
	return slices.Contains([]string{"MaxAge", "Purge", "Remove"}, m.Header.Get(jetstream.MarkerReasonHeader))
}

// lastOfEach makes a row from the last message of each subject. It gets them as the clients of buckets do, so it needs
// the same permissions.
func lastOfEach[Row any](r *request, stream jetstream.Stream, subjects page[subjectRow], row func(subjectRow, *jetstream.RawStreamMsg) *Row) (page[*Row], error) {
	if config := stream.CachedInfo().Config; config.AllowDirect {
		permissions := r.Permissions()
		subjects.Items = slices.DeleteFunc(subjects.Items, func(s subjectRow) bool {
			get := fmt.Sprintf(server.JSDirectGetLastBySubjectT, config.Name, s.Subject)
			return len(get) > maxSubjectBytes || !permissions.MayPublish(get)
		})
	}
	return fill(r, subjects, func(_ *request, s subjectRow) (*Row, error) {
		m, err := stream.GetLastMsgForSubject(r, s.Subject)
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		return row(s, m), nil
	})
}

// getKey responds with the value of a key, or with the revision that the query names.
func getKey(r *request) (any, error) {
	bucket, err := openBucket(r) // first, so that a value of a deleted bucket never gets the generation of the next one
	if err != nil {
		return nil, err
	}
	g := generationAt(r, bucket.CachedInfo().Created)
	wanted, err := g.queriedRevision(r)
	if err != nil {
		return nil, err
	}
	m, err := valueOf(r, bucket, wanted)
	if err != nil {
		return nil, err
	}
	r.response.Header().Set("ETag", g.tag(r, m.Sequence))
	c := conditionOf(r)
	if c.match != "" && !g.isIn(c.match, m.Sequence) {
		return nil, failf(http.StatusPreconditionFailed, "the key has revision %d, and the tag %s", m.Sequence, g.tag(r, m.Sequence))
	}
	if g.isIn(c.noneMatch, m.Sequence) {
		r.response.WriteHeader(http.StatusNotModified)
		return nil, nil
	}
	return nil, r.send(m.Data, func() { r.download(uint64(len(m.Data)), r.name("key")) })
}

// openBucket returns the stream of the bucket in the path. A jetstream.KeyValue would hide the info that it has asked for.
func openBucket(r *request) (jetstream.Stream, error) {
	if !bucketName.MatchString(r.name("bucket")) {
		return nil, jetstream.ErrInvalidBucketName
	}
	stream, err := r.JS.Stream(r, bucketPrefix+r.name("bucket"))
	switch {
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return nil, jetstream.ErrBucketNotFound
	case err == nil && stream.CachedInfo().Config.MaxMsgsPerSubject < 1:
		return nil, jetstream.ErrBadBucket
	}
	return stream, err
}

// valueOf returns a revision of the key in the path, or the latest for 0.
func valueOf(r *request, bucket jetstream.Stream, revision uint64) (m *jetstream.RawStreamMsg, err error) {
	if !keyName.MatchString(r.name("key")) {
		return nil, jetstream.ErrInvalidKey
	}
	name := r.name("bucket")
	if mirror := bucket.CachedInfo().Config.Mirror; mirror != nil && mirror.External != nil && mirror.External.APIPrefix != "" {
		name = strings.TrimPrefix(mirror.Name, bucketPrefix) // it keeps the subjects of its origin
	}
	subject := "$KV." + name + "." + r.name("key")
	if revision == 0 {
		m, err = bucket.GetLastMsgForSubject(r, subject)
	} else {
		m, err = bucket.GetMsg(r, revision)
	}
	if errors.Is(err, jetstream.ErrMsgNotFound) || err == nil && (revision > 0 && m.Subject != subject || isMarker(m)) {
		return nil, jetstream.ErrKeyNotFound
	}
	return m, err
}

// getHistory lists the stored revisions of a key, newest first.
func getHistory(r *request) (any, error) {
	if !keyName.MatchString(r.name("key")) { // History would take a wildcard
		return nil, jetstream.ErrInvalidKey
	}
	bucket, err := r.JS.KeyValue(r, r.name("bucket"))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r, logins.RequestTimeout)
	defer cancel()
	watcher, err := bucket.Watch(ctx, r.name("key"), jetstream.IncludeHistory())
	if err != nil {
		return nil, err
	}
	defer func() { // the end of ctx stops the watcher, which must not block on a full channel until then
		go func() {
			for range watcher.Updates() {
			}
		}()
	}()
	var history page[*revision]
	for entry := range watcher.Updates() {
		if entry == nil && len(history.Items) == 0 {
			return nil, jetstream.ErrKeyNotFound
		}
		if entry == nil {
			slices.Reverse(history.Items)
			return history, nil
		}
		v := revision{Key: entry.Key(), Revision: entry.Revision(), Time: entry.Created(), Deleted: entry.Operation() != jetstream.KeyValuePut}
		history.Items = append(history.Items, v.withValue(entry.Value()))
	}
	return nil, cmp.Or(ctx.Err(), nats.ErrConnectionClosed)
}
