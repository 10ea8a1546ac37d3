package offline

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Imported messages get new sequences and dates, and consumers may remove them at once. So a stream
// cannot show where an import began. Each import records that in a bucket of the account, before it
// publishes its first message to the stream.
const (
	recordBucket = "holdfast_imports"
	// recordBytes is a limit for the accounts that require one. It holds the records of about 2,500 streams.
	recordBytes = 1 << 20
)

// start is the state of a stream before an import published its first message there.
type start struct {
	Last uint64    `json:"last_seq"`
	Time time.Time `json:"last_ts"`
}

// record is what the bucket knows of the imports into one stream.
type record struct {
	// Starts are keyed by the lineID of each import's first message.
	Starts map[string]start `json:"starts"`
	// Copies are keyed by the lineID of each block's first message.
	Copies map[string]*block `json:"copies,omitempty"`
	// Complete says that Copies lists every copy. It is false while an import publishes, and stays false if that import
	// cannot record its end. A repetition then recognises the unlisted copies by their contents, with Skipped and Unsure.
	Complete bool `json:"complete,omitempty"`
	// Skipped has the export's sequences of the messages that the stream did not store, although it stored
	// later ones. They took no sequence there.
	Skipped map[uint64]bool `json:"skipped,omitempty"`
	// Unsure counts the messages that an import passed without knowing whether the stream has had them.
	// The key is the lineID of the message that it published next, whose copy proves nothing about them.
	Unsure map[string]int `json:"unsure,omitempty"`

	refused   []uint64 // since the last stored message
	unsaved   bool
	complete  bool   // Copies lists every copy that is not in flight
	published bool   // by this import
	growing   *block // has the last copy of this import
	lastIndex uint64 // of that copy's line
	leftOut   string // the lineID of the first message whose subject the stream did not capture

	unlisted map[uint64]bool // the sequences of the copies of earlier lines that Copies lacks
}

// noteOutcome takes the outcome of each publish, in their order.
func (r *record) noteOutcome(sequence uint64, stored bool) {
	if !stored {
		if sequence != 0 {
			r.refused = append(r.refused, sequence)
		}
		return
	}
	r.unsaved = true
	for _, skipped := range r.refused {
		r.Skipped[skipped] = true
	}
	delete(r.Skipped, sequence)
	r.refused = nil
}

func lineID(line *Line) string {
	var date int64
	if line.Time != nil {
		date = line.Time.UnixNano()
	}
	return shortHash(append(fmt.Appendf(nil, "%d %d %s%s ", line.Sequence, date, line.Subject, line.RawSubject), line.Data...))
}

// recordKey changes when the stream is deleted and created again.
func (t *target) recordKey() string {
	return shortHash(fmt.Appendf(nil, "%s %d", t.name, t.created.UnixNano()))
}

func shortHash(text []byte) string { return fmt.Sprintf("%.16x", sha256.Sum256(text)) }

// loadRecord reads the record of the earlier imports into a stream.
func (i *importer) loadRecord(t *target) error {
	t.record = record{Starts: map[string]start{}, Skipped: map[uint64]bool{}, Unsure: map[string]int{}, Copies: map[string]*block{}, complete: true, unlisted: map[uint64]bool{}}
	if t.held.last == 0 || i.recordsDenied() {
		return nil
	}
	stored, err := i.get("KV_"+recordBucket, server.JSApiMsgGetRequest{LastFor: "$KV." + recordBucket + "." + t.recordKey()})
	if refused, ok := errors.AsType[*server.ApiError](err); ok && refused.ErrCode == uint16(server.JSStreamNotFoundErr) {
		return nil
	}
	if stored != nil && len(stored.Data) > 0 {
		err = json.Unmarshal(stored.Data, &t.record)
		t.record.complete = t.record.Complete
	}
	t.held.ahead = map[string]block{}
	for id, b := range t.record.Copies {
		if b.First+b.Count-1 <= t.held.end {
			t.held.ahead[id] = *b
		} else { // the stream was restored to an earlier state
			delete(t.record.Copies, id)
			t.record.complete = false
		}
	}
	if err != nil && i.choice.Add { // a plain import finds its place without them
		return fmt.Errorf("cannot tell which messages earlier imports have stored: read the bucket %s: %w; import again when this user can read it", recordBucket, err)
	}
	return nil
}

// recordsDenied reports whether this user may not read the bucket, and then warns once. The server
// refuses such a request on the connection, and sends no response.
func (i *importer) recordsDenied() bool {
	const subject = "$JS.API.STREAM.MSG.GET.KV_" + recordBucket
	if i.nc.PublishRequest(subject, i.nc.NewInbox(), []byte(`{"seq":1}`)) != nil || i.nc.Flush() != nil {
		return false // the next request fails too
	}
	err := i.nc.LastError()
	denied := errors.Is(err, nats.ErrPermissionViolation) && strings.Contains(err.Error(), subject)
	if denied && !i.unrecorded {
		i.unrecorded = true
		fmt.Fprintf(i.out, "warning: this user may not read the bucket %s; a repeated import with --add stores messages twice\n", recordBucket)
	}
	return denied
}

// recordStart is called before each publish.
func (i *importer) recordStart(t *target, line *Line) {
	if h := &t.held; h.unsure > 0 {
		t.record.Unsure[lineID(line)] += h.unsure
		h.stayUnsure(h.unsure)
		i.saveOrWarn(t)
	}
	r := &t.record
	if r.published {
		return
	}
	if !t.begun {
		id := lineID(line)
		_, repeated := r.Starts[id]
		t.hadOtherExports = !repeated && len(r.Starts) > 0
		r.Starts[id] = start{t.held.last, t.held.time}
		if r.leftOut != "" { // a repetition begins there if the stream has got more subjects
			r.Starts[r.leftOut] = r.Starts[id]
		}
	}
	t.begun, r.published, r.Complete = true, true, false
	i.saveOrWarn(t)
}

// saveRecords saves the records that have changed. No message may be in flight. At the end of the import, a record
// also says whether it is complete.
func (i *importer) saveRecords(isEnd bool) {
	i.sent = 0
	for _, t := range i.order {
		r := &t.record
		if isEnd && r.published {
			r.Complete, r.unsaved = r.complete, true
		}
		if !r.unsaved {
			continue
		}
		if err := i.saveRecord(t); err != nil {
			return // the saved record is not complete, so a repetition finds the copies by their contents
		}
	}
}

// saveOrWarn only warns of a failure, because the messages matter more.
func (i *importer) saveOrWarn(t *target) {
	if err := i.saveRecord(t); err != nil {
		i.unrecorded = true
		fmt.Fprintf(i.out, "warning: cannot write to the bucket %s (%v); do not repeat this import with --add, which would store messages twice\n", recordBucket, err)
	}
}

func (i *importer) saveRecord(t *target) error {
	t.record.unsaved = false
	if i.unrecorded {
		return nil
	}
	bucket, err := i.js.KeyValue(i.connected, recordBucket)
	if errors.Is(err, jetstream.ErrBucketNotFound) {
		bucket, err = i.js.CreateKeyValue(i.connected, jetstream.KeyValueConfig{Bucket: recordBucket, MaxBytes: recordBytes, Replicas: t.config.Replicas,
			Description: "Where `holdfast import` began in each stream. Delete it when you will repeat no import."})
	}
	if err == nil {
		value, _ := json.Marshal(t.record) // the times came from JSON
		_, err = bucket.Put(i.connected, t.recordKey(), value)
	}
	return err
}
