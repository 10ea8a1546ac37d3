package backup

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// The rule: a file is kept exactly if the cluster of the next successful backup lacks its data.
func TestARotationKeepsTheLastFileOfEachChain(t *testing.T) {
	t.Parallel()
	dir, random := t.TempDir(), rand.New(rand.NewPCG(1, 1))
	// The first two are copies of one store, with the same lineage and term.
	members := []*member{newMember(t, 1, 2), newMember(t, 1, 2), newMember(t, 2, 2)}
	members[1].seed = 1
	var previous *member
	var newest []byte
	var want [][]byte
	for day := range 40 {
		m, name, fails := members[random.IntN(len(members))], fmt.Sprint(random.IntN(2)), random.IntN(5) == 0
		m.append(1, entryBytes)
		r, err := OpenRotation(dir, io.Discard)
		must(t, err)
		err = r.Write(name, func(w io.Writer) (Header, error) {
			response, err := http.Get(m.url + r.Route(Path))
			must(t, err)
			defer response.Body.Close()
			header, err := Copy(w, response.Body, io.Discard)
			header.Time = time.Unix(int64(day), 0)
			if fails {
				err = io.ErrShortWrite
			}
			return header, err
		})
		if (err != nil) != fails {
			t.Fatalf("day %d: %v", day, err)
		}
		if fails {
			continue
		}
		if previous != nil && previous != m {
			want = append(want, newest)
		}
		previous = m
		newest, err = os.ReadFile(filepath.Join(dir, name))
		must(t, err)
	}
	kept, err := filepath.Glob(filepath.Join(dir, "kept-*"))
	must(t, err)
	if !slices.EqualFunc(kept, want, func(file string, content []byte) bool {
		found, err := os.ReadFile(file)
		return err == nil && bytes.Equal(found, content)
	}) {
		t.Errorf("the %d kept files are not the last ones of the %d earlier chains", len(kept), len(want))
	}
}
