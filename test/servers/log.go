package servers

import (
	"slices"
	"strings"
	"sync"
)

// Log keeps the output of a server in this process. A test may read it while the server writes.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

// shownLines is how much of a log a failed test shows.
const shownLines = 60

// NewLog returns a log whose end is shown under a name if its owner fails.
func NewLog(owner Owner, name string) *Log {
	l := &Log{}
	owner.Cleanup(func() {
		if owner.Failed() {
			owner.Logf("end of the log of %s:\n%s", name, lastLines(l.String(), shownLines))
		}
	})
	return l
}

// Write appends to the log.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// String returns everything that was written so far.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Count returns how often a text occurs in the log.
func (l *Log) Count(text string) int { return strings.Count(l.String(), text) }

func lastLines(text string, count int) string {
	all := slices.Collect(strings.Lines(text))
	return strings.Join(all[max(0, len(all)-count):], "")
}
