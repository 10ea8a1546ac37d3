package backup

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nats-server/v2/server/archive"
)

// FuzzBackup takes arbitrary bytes for a backup: cut in different places, they
// mean the same.
func FuzzBackup(f *testing.F) {
	var b bytes.Buffer
	w := s2.NewWriter(&b)
	a := archive.NewWriter(w)
	_ = a.WriteHeader(&archive.Header{Name: "o.a", Sequence: 1, HeaderSize: 1, PayloadSize: 2, Timestamp: 3})
	_, _ = a.Write([]byte("abc"))
	_ = a.WriteHeader(&archive.Header{})
	_ = w.Close()
	f.Add(b.Bytes(), 1)
	f.Add(b.Bytes()[:b.Len()-1], 7)
	f.Add([]byte{1, 255, 255, 255, 0}, 1)
	f.Fuzz(func(t *testing.T, data []byte, cut int) {
		read := func(step int) string {
			var told strings.Builder
			var fr frames
			var en entries
			for rest := data; len(rest) > 0; {
				n := min(step, len(rest))
				fr.pending = append(fr.pending, rest[:n]...)
				rest = rest[n:]
				for {
					content, whole, err := fr.next()
					if err != nil {
						return told.String() + err.Error()
					}
					if !whole {
						break
					}
					en.add(content)
					var e entry
					for {
						got, err := en.next(&e, 1<<20)
						if err != nil {
							return told.String() + err.Error()
						}
						if !got {
							break
						}
						fmt.Fprintf(&told, "%q %d %d %q %q\n", e.name, e.timestamp, e.seq, e.header, e.payload)
					}
				}
			}
			return told.String()
		}
		if one, other := read(max(len(data), 1)), read(max(cut&0xff, 1)); one != other {
			t.Errorf("read in one: %q; in pieces of %d: %q", one, cut&0xff, other)
		}
	})
}
