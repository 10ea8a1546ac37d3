package offline

import (
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
)

const smallExport = `{"stream":"S","config":{"name":"S","subjects":["{s}.>"]}}
{"stream":"S","sequence":1,"time":"2026-01-01T00:00:01Z","subject":"ä\"}"}
{"stream":"S","sequence":2,"time":"2026-01-01T00:00:02Z","subject":"b"}
{"stream":"S","sequence":9,"time":"2026-01-01T00:00:03Z","subject":"c"}
`

// readEveryWay returns the messages of a text, or its error, as read from a file, from a pipe, and
// from a pipe beside an empty file.
func readEveryWay(t *testing.T, text string) (results []string) {
	t.Helper()
	file := func(text string) *os.File {
		name := filepath.Join(t.TempDir(), "export")
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return f
	}
	pipe := func() *os.File {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { r.Close() })
		defer w.Close()
		if _, err := io.WriteString(w, text); err != nil { // it fits into the pipe's buffer
			t.Fatal(err)
		}
		return r
	}
	for _, files := range [][]*os.File{{file(text)}, {pipe()}, {pipe(), file("")}} {
		got := ""
		if err := Merge(files)(func(line *Line) error {
			if line.Config == nil {
				got += fmt.Sprint(line.Sequence, line.Subject, " ")
			}
			return nil
		}); err != nil {
			got = err.Error()
		}
		results = append(results, got)
	}
	return results
}

func TestExportsAsPeopleSaveThem(t *testing.T) {
	const want = `1ä"} 2b 9c `
	wide, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+smallExport)))
	lines := strings.SplitAfter(smallExport, "\n")
	for name, c := range map[string]struct{ text, want string }{
		"byte order mark":  {"\ufeff" + smallExport, want},
		"UTF-16":           {string(wide), want},
		"CRLF, blank":      {strings.ReplaceAll(smallExport, "\n", " \r\n\r\n"), want},
		"indented":         {strings.ReplaceAll(smallExport, `,"`, ",\n  \""), want},
		"twice":            {strings.Repeat("\ufeff"+strings.TrimSpace(smallExport), 2), want},
		"other times":      {smallExport + strings.NewReplacer("T00:", " 01:", "Z", "+0100").Replace(smallExport), want},
		"a line twice":     {smallExport + lines[2], want},
		"a shorter first":  {lines[0] + lines[1] + smallExport, want},
		"a stream renewed": {smallExport + strings.ReplaceAll(smallExport, "2026", "2027"), want + want},
	} {
		for way, got := range readEveryWay(t, c.text) {
			if got != c.want {
				t.Errorf("%s, way %d: %q, want %q", name, way, got, c.want)
			}
		}
	}
}

func TestAnErrorNamesTheLineOfTheFile(t *testing.T) {
	for _, bad := range []string{`{"oops`, `{"stream":"S",`, `{"stream":"S","oops":1}`, `{"stream":"S","time":"noon"}`, `{"stream":"S","data":"?"}`, `{"stream":"s","config":{"name":"S"}}`, "{}", "[", "}"} {
		for _, got := range readEveryWay(t, strings.ReplaceAll(smallExport, "\n", "\n\n")+bad+"\n"+smallExport) {
			if !strings.Contains(got, "line 9: not a line of an export") {
				t.Errorf("%s: %s", bad, got)
			}
		}
	}
}

func TestMessagesWithoutSequencesAreImportedOnce(t *testing.T) {
	export := []string{"S a", "S 0 10 a", "S 0 11 b"}
	messages := 0
	err := Merge([]*os.File{exportFile(t, append(export, export...)...)})(func(line *Line) error {
		if line.Config == nil {
			messages++
		}
		return nil
	})
	if messages != 2 || err != nil {
		t.Errorf("%d messages, %v", messages, err)
	}
}

// An export is refused at its first oversized line, whichever way it is read.
func TestAnEndlessLineIsRefusedEarly(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	const start = `{"stream":"S","data":"`
	for name, c := range map[string]struct {
		start, repeated string
		files           int
		want            string
	}{
		"a string":                    {start, "AAAA", 1, "line 5: not a line of an export: it is longer than 90 MiB"},
		"a list":                      {`{"config":{"sources":[`, "{},", 1, "line 5: not a line of an export: it has more than 500000 values"},
		"a list, beside another file": {`{"config":{"sources":[`, "{},", 2, "line 5: not a line of an export: it has more than 500000 values"},
	} {
		t.Run(name, func(t *testing.T) {
			r, w, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			complete := make(chan bool)
			go func() {
				_, err := io.WriteString(w, smallExport+c.start)
				more := []byte(strings.Repeat(c.repeated, 1<<16))
				for size := 0; err == nil && size < 100<<20; size += len(more) {
					_, err = w.Write(more)
				}
				w.Close()
				complete <- err == nil
			}()
			err = Merge([]*os.File{r, r}[:c.files])(func(*Line) error { return nil })
			if r.Close(); <-complete {
				t.Error("all 100 MiB were read")
			}
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %.200v, want %q", err, c.want)
			}
			if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) > 0 {
				t.Errorf("left behind: %v, %v", left, err)
			}
		})
	}
}
