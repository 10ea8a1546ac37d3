package findings

import (
	"fmt"
	"time"

	"holdfast/internal/host/shell"
)

// Mirror names a mirror and its origin.
type Mirror struct {
	Account, Stream, Origin string
	UnknownHistory          bool // see frontend.Source
}

// explain returns why the mirror has stopped, and the remedy.
func (m Mirror) explain() (reason, remedy string) {
	name := shell.Quote(m.Stream)
	if m.UnknownHistory {
		return "has a history that the mirror does not know",
			"if the hub has the contents that you want, run `nats stream rm " + name + " --force` and then `holdfast reload` at this site; " +
				"if the hub is empty by mistake, restore it"
	}
	return "has lost messages that the mirror has",
		"save the mirror with `nats backup stream " + name + " DIR`, then delete it and create it again; " +
			"if it feeds MQTT clients, publish again what they have missed; a source in its place would continue by itself"
}

// stoppedMirrors has the time at which each of them was first seen.
type stoppedMirrors map[Mirror]time.Duration

func (m *stoppedMirrors) observe(s *Sample, add report) {
	stopped := make(stoppedMirrors, len(s.StoppedMirrors))
	for _, mirror := range s.StoppedMirrors {
		began, known := (*m)[mirror]
		if !known {
			began = s.Elapsed
		}
		stopped[mirror] = began
		reason, remedy := mirror.explain()
		add(Finding{
			Kind: StoppedMirror, Account: mirror.Account, Stream: mirror.Stream, Remedy: remedy,
			Cause: fmt.Sprintf("mirror %q of account %s has stopped, because its origin %q %s", mirror.Stream, mirror.Account, mirror.Origin, reason),
		}, began)
	}
	*m = stopped
}
