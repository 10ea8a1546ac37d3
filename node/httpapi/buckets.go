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
	name := bucketPrefix + r.name("bucket")
	stream, err := r.JS.Stream(r, name)
	if err != nil {
		return nil, err
	}
	keyOf := func(subject string) string {
		_, key, _ := strings.Cut(subject[len("$KV."):], ".")
		return key
	}
	subjects, err := subjectsOf(r, name, "$KV.*.>", keyOf) // a mirror has the subjects of its origin
	if err != nil {
		return nil, err
	}
	return lastOfEach(r, stream, subjects, func(row subjectRow, m *jetstream.RawStreamMsg) *revision {
		return revision{Key: row.name, Revision: m.Sequence, Time: m.Time, Deleted: isMarker(m)}.withValue(m.Data)
	})
}

// isMarker reports whether a message says that its key is deleted or has expired.
func isMarker(m *jetstream.RawStreamMsg) bool {
	return m.Header.Get(operationHeader) != "" || m.Header.Get(jetstream.MarkerReasonHeader) != ""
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
	bucket, err := r.JS.KeyValue(r, r.name("bucket"))
	if err != nil {
		return nil, err
	}
	g, err := generationOf(r) // first, so that a value of a deleted bucket never gets the generation of the next one
	if err != nil {
		return nil, err
	}
	wanted, err := g.queriedRevision(r)
	if err != nil {
		return nil, err
	}
	entry, err := bucket.GetRevision(r, r.name("key"), wanted) // 0 is the latest
	if err != nil {
		return nil, err
	}
	r.response.Header().Set("ETag", g.tag(r, entry.Revision()))
	c := conditionOf(r)
	if c.match != "" && !g.isIn(c.match, entry.Revision()) {
		return nil, failf(http.StatusPreconditionFailed, "the key has revision %d, and the tag %s", entry.Revision(), g.tag(r, entry.Revision()))
	}
	if g.isIn(c.noneMatch, entry.Revision()) {
		r.response.WriteHeader(http.StatusNotModified)
		return nil, nil
	}
	return nil, r.send(entry.Value(), func() { r.download(uint64(len(entry.Value())), entry.Key()) })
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
