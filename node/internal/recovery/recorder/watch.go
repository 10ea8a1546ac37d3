package recorder

import (
	"cmp"
	"time"

	"holdfast/node/config"
	"holdfast/node/internal/recovery/record"
)

const (
	// The status looks at the files after watchPause. A look may list the archive, so it gets at most one in watchShare
	// parts of the time, up to longestPause.
	watchPause   = 10 * time.Second
	watchShare   = 200
	longestPause = 5 * time.Minute
	// repairPause lets a warning end soon after its cause.
	repairPause = time.Second
)

// Warning says why the next start would wait, as of the last look at the files. Otherwise it says why that start may
// find an outdated store, or is "".
func (n *NextStart) Warning() string {
	text, _ := n.warning.Load().(string)
	relocation, _ := n.relocation.Load().(string)
	return cmp.Or(text, relocation)
}

// Watch renews the warning until done is closed. A boot reads the files whether anybody has reloaded them or not.
func (n *NextStart) Watch(done <-chan struct{}) {
	for pause := watchPause; ; {
		select {
		case <-done:
			return
		case <-time.After(pause):
		}
		began := time.Now()
		n.look()
		pause = min(max(watchPause, watchShare*time.Since(began)), longestPause)
		if n.warning.Load() != "" {
			pause = repairPause + time.Since(began)
		}
	}
}

func (n *NextStart) look() { n.warning.Store(n.whyWait(n.pathsInFile(), n.peers())) }

// pathsInFile returns the directories that the configuration names now. It returns the running ones if the file does not say.
func (n *NextStart) pathsInFile() record.Paths {
	file, flags := n.config.Origin()
	if file == "" {
		return pathsOf(n.config)
	}
	next, err := config.Peek(file, "store", "archive.dir")
	if err != nil {
		return pathsOf(n.config)
	}
	next.Store = cmp.Or(flags.Store, next.Store)
	return pathsOf(next)
}
