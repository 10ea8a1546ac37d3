package httpapi

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// maxLinks bounds the links that a download follows.
const maxLinks = 4

// searchedObjects bounds the objects that one page looks at. A deleted object keeps its subject.
const searchedObjects = 5000

// listObjects lists the objects of a store.
func listObjects(r *request) (any, error) {
	w, err := r.window()
	if err != nil {
		return nil, err
	}
	name := objectsPrefix + r.name("bucket")
	stream, err := r.JS.Stream(r, name)
	if err != nil {
		return nil, err
	}
	subjects, err := subjectsOf(r, window{w.offset, searchedObjects, w.match}, name, "$O.*.M.*", func(subject string) string {
		decoded, _ := base64.URLEncoding.DecodeString(subject[strings.LastIndexByte(subject, '.')+1:])
		return string(decoded)
	})
	if err != nil {
		return nil, err
	}
	p := page[*jetstream.ObjectInfo]{Items: []*jetstream.ObjectInfo{}, Next: subjects.Next}
	for at := 0; at < len(subjects.Items); {
		// One object more than the limit shows that a page follows. It can only be the last of a part.
		end := min(at+w.limit+1-len(p.Items), len(subjects.Items))
		part, err := lastOfEach(r, stream, page[subjectRow]{Items: subjects.Items[at:end]}, presentObject)
		if err != nil {
			return nil, err
		}
		p.Items, at = append(p.Items, part.Items...), end
		if len(p.Items) > w.limit {
			p.Items, p.Next = p.Items[:w.limit], w.offset+end-1
			break
		}
	}
	return p, nil
}

// presentObject returns nil for a deleted object.
func presentObject(_ subjectRow, m *jetstream.RawStreamMsg) *jetstream.ObjectInfo {
	var info jetstream.ObjectInfo
	if json.Unmarshal(m.Data, &info) != nil || info.Deleted {
		return nil
	}
	info.ModTime = m.Time
	return &info
}

// findObject returns the info of an object, and the name of its store. It follows links.
func findObject(r *request, bucket, name string) (*jetstream.ObjectInfo, string, error) {
	for range maxLinks {
		store, err := r.JS.ObjectStore(r, bucket)
		if err != nil {
			return nil, "", err
		}
		info, err := store.GetInfo(r, name)
		if err != nil || info.Opts == nil || info.Opts.Link == nil {
			return info, bucket, err
		}
		bucket, name = info.Opts.Link.Bucket, info.Opts.Link.Name
		if name == "" || len(name) > maxNameBytes || !isName(bucket) {
			break
		}
	}
	return nil, "", failf(http.StatusConflict, "the object is a link that leads to no object")
}

// getObject sends an object. It gets each chunk only when the caller has taken the one before. The reader of the jetstream
// package would need a consumer, and cannot be interrupted while it waits for a chunk.
func getObject(r *request) (any, error) {
	info, bucket, err := findObject(r, r.name("bucket"), r.name("object"))
	if err != nil {
		return nil, err
	}
	stream, err := r.JS.Stream(r, objectsPrefix+bucket)
	if err != nil {
		return nil, err
	}
	r.endTurn() // many devices may take minutes for an object, and each holds only one chunk
	begun := false
	err = eachChunk(r, stream, "$O."+bucket+".C."+info.NUID, info, func(chunk []byte) error {
		if !begun {
			r.download(info.Size, r.name("object"))
			begun = true
		}
		r.extendDeadline()
		_, err := r.response.Write(chunk)
		return err
	})
	if err != nil && begun {
		panic(http.ErrAbortHandler) // the status is sent, so only a short body can report the failure
	}
	return nil, err
}

// eachChunk passes on the chunks of an object, at least one. It holds the last back unless the digest is right.
func eachChunk(r *request, stream jetstream.Stream, subject string, info *jetstream.ObjectInfo, use func([]byte) error) error {
	if info.Size == 0 {
		return use(nil)
	}
	broken := failf(http.StatusConflict, "the chunks of the object do not match its size or digest; it was replaced meanwhile, or must be stored again")
	wanted, _ := jetstream.DecodeObjectDigest(info.Digest)
	digest := sha256.New()
	for seq, size := uint64(1), uint64(0); size < info.Size; {
		m, err := stream.GetMsg(r, seq, jetstream.WithGetMsgSubject(subject))
		if errors.Is(err, jetstream.ErrMsgNotFound) {
			return broken
		}
		if err != nil {
			return err
		}
		seq, size = m.Sequence+1, size+uint64(len(m.Data))
		digest.Write(m.Data)
		if size > info.Size || (size == info.Size && !bytes.Equal(digest.Sum(nil), wanted)) {
			return broken
		}
		if err := use(m.Data); err != nil {
			return err
		}
	}
	return nil
}
