package offline

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// exportFile writes an export: of the stream a name, and for each message its sequence, second
// and subject.
func exportFile(t *testing.T, lines ...string) *os.File {
	t.Helper()
	var b strings.Builder
	for _, line := range lines {
		var stream, subject string
		var sequence uint64
		var second int64
		if _, err := fmt.Sscan(line, &stream, &sequence, &second, &subject); err != nil {
			fmt.Fprintf(&b, `{"stream":%q,"config":{"name":%[1]q,"subjects":[%q]}}`+"\n", stream, strings.Fields(line)[1])
			continue
		}
		at := time.Unix(second, 0).UTC().Format(time.RFC3339Nano)
		fmt.Fprintf(&b, `{"stream":%q,"sequence":%d,"time":%q,"subject":%q}`+"\n", stream, sequence, at, subject)
	}
	name := filepath.Join(t.TempDir(), "export.jsonl")
	if err := os.WriteFile(name, []byte(b.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// Three stores of one cluster: one that is behind, one whose index is damaged, and one that
// misses a message. Together they have every message once, in order, and the newest
// configuration.
func TestExportsBecomeOne(t *testing.T) {
	behind := exportFile(t, "KV old", "KV 1 10 k1", "KV 2 11 k2")
	unnumbered := exportFile(t, "KV new", "OBJ new", "KV 0 11 k2", "OBJ 0 13 chunk", "KV 0 12 k1", "KV 0 14 refused", "KV 0 10 k1")
	newest := exportFile(t, "KV new", "OBJ new", "KV 2 11 k2", "KV 4 15 k2", "OBJ 1 13 chunk", "OBJ 2 13 chunk")
	var got []string
	err := Merge([]*os.File{behind, unnumbered, newest})(func(line *Line) error {
		if line.Config != nil {
			got = append(got, line.Stream+" "+line.Config.Subjects[0])
		} else {
			got = append(got, fmt.Sprint(line.Stream, line.Sequence, " ", line.Time.Unix(), line.Subject))
		}
		return nil
	})
	want := []string{"KV new", "OBJ new", "KV1 10k1", "KV2 11k2", "KV0 12k1", "KV0 14refused", "KV4 15k2", "OBJ1 13chunk", "OBJ2 13chunk"}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

// Nothing is imported of a file that ends in the middle of a line.
func TestExportsAreReadBeforeTheyAreUsed(t *testing.T) {
	f := exportFile(t, "KV new", "KV 1 10 k1")
	if err := os.Truncate(f.Name(), 100); err != nil {
		t.Fatal(err)
	}
	err := Merge([]*os.File{exportFile(t, "KV new"), f})(func(line *Line) error {
		t.Errorf("there is a line %+v", line)
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), f.Name()+": line 2: ") {
		t.Error(err)
	}
}

func TestMergedMessagesKeepTheirOrderWhenTheClocksWereSetBack(t *testing.T) {
	withLogTime := func(text string) *os.File {
		f := exportFile(t)
		if err := os.WriteFile(f.Name(), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return f
	}
	for name, files := range map[string][]*os.File{
		"only dates": {exportFile(t, "S 1 50 a"), exportFile(t, "S 1 50 a", "S 2 10 b", "S 3 11 c")},
		"no export shows the step, and one has no sequences": {
			withLogTime(`{"stream":"S","sequence":2,"time":"1970-01-01T00:00:10Z","log_time":51000000000,"subject":"b"}`),
			exportFile(t, "S 1 50 a"), exportFile(t, "S 0 51 b", "S 0 52 c"),
		},
	} {
		got := ""
		if err := Merge(files)(func(line *Line) error { got += line.Subject; return nil }); err != nil || got != "abc" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// The lines come in any order and length, and have the characters that end a string or an object.
func TestMergeReturnsTheLinesThatWereWritten(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 142))
	written := make([]Line, 500)
	for i := range written {
		subject := make([]rune, 1+random.IntN(8))
		for k := range subject {
			subject[k] = []rune("a.\"\\{},ä")[random.IntN(8)]
		}
		data := bytes.Repeat([]byte{byte(i)}, 1+random.IntN(1<<random.IntN(16)))
		written[i] = Line{Stream: "S", Sequence: uint64(i + 1), Time: new(time.Unix(1e9, int64(i)).UTC()), Subject: string(subject), Data: data}
	}
	var texts [2]bytes.Buffer
	for _, i := range random.Perm(len(written)) {
		if err := json.NewEncoder(&texts[random.IntN(2)]).Encode(written[i]); err != nil {
			t.Fatal(err)
		}
	}
	var got []Line
	err := Merge([]*os.File{fileWith(t, texts[0].Bytes()), fileWith(t, texts[1].Bytes())})(func(line *Line) error {
		got = append(got, *line)
		return nil
	})
	if err != nil || !reflect.DeepEqual(got, written) {
		t.Errorf("the %d lines differ from the %d that were written: %v", len(got), len(written), err)
	}
}

func fileWith(t testing.TB, text []byte) *os.File {
	file, err := os.Create(filepath.Join(t.TempDir(), "export"))
	if err == nil {
		t.Cleanup(func() { _ = file.Close() })
		_, err = file.Write(text)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func BenchmarkMerge(b *testing.B) {
	for _, messages := range []int{25_000, 250_000} {
		b.Run(fmt.Sprint("messages=", messages), func(b *testing.B) {
			var text bytes.Buffer
			for i := range messages {
				line := Line{Stream: "S", Sequence: uint64(i + 1), Time: new(time.Unix(1e9, int64(i)).UTC()), Subject: fmt.Sprint("s.", i%1000), Data: make([]byte, 128)}
				if err := json.NewEncoder(&text).Encode(line); err != nil {
					b.Fatal(err)
				}
			}
			export := Merge([]*os.File{fileWith(b, text.Bytes())})
			for b.Loop() {
				if err := export(func(*Line) error { return nil }); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
