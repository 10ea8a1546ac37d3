package streamstats

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/status/silence"
)

// sliceSubjects is how many subjects one turn of the loop inspects.
const sliceSubjects = 1024

// SubjectIndex is a silence.Index. Its methods fail if the loop is blocked or has ended.
type SubjectIndex struct{ Loop Loop }

// Streams reads the metadata beside the loop, which is safe because a configuration never changes in place.
func (x SubjectIndex) Streams() ([]silence.Source, error) {
	type row struct {
		account   string
		id        machine.Incarnation
		config    *server.StreamConfig
		displaced machine.LastTime
	}
	rows, err := Gather(x.Loop, (*machine.Machine).EachStream, func(s *machine.Stream) row {
		return row{accountName(s), s.Incarnation(), s.Config(), s.Displaced()}
	})
	sources := make([]silence.Source, len(rows))
	for i, r := range rows {
		sources[i] = silence.Source{Name: silence.Name{Account: r.account, Stream: r.config.Name}, ID: r.id, Displaced: r.displaced}
		sources[i].Expectation, _ = machine.ExpectationOf(r.config)
	}
	return sources, err
}

// LastTimes lets the list grow between the turns, so that the loop allocates nothing.
func (x SubjectIndex) LastTimes(stream machine.Incarnation, cutoff int64, about int) ([]machine.LastTime, error) {
	found, slice := make([]machine.LastTime, 0, about), make([]machine.LastTime, 0, sliceSubjects)
	for from := 0; ; {
		next, err := VisitOnce(x.Loop, func(m *machine.Machine) (next int) {
			slice = slice[:0]
			if s := m.StreamOf(stream); s != nil {
				slice, next = s.AppendLastTimes(slice, cutoff, from, sliceSubjects)
			}
			return next
		})
		if err != nil {
			return nil, err
		}
		found, from = append(found, slice...), next
		if next == 0 {
			return found, nil
		}
	}
}

// Renew looks the subjects up by name.
func (x SubjectIndex) Renew(stream machine.Incarnation, subjects []machine.LastTime) ([]machine.LastTime, error) {
	present := slices.Clone(subjects)
	for slice := range slices.Chunk(present, sliceSubjects) {
		_, err := VisitOnce(x.Loop, func(m *machine.Machine) struct{} {
			s := m.StreamOf(stream)
			if s == nil {
				clear(slice)
				return struct{}{}
			}
			for i := range slice {
				slice[i], _ = s.LastTimeOf(slice[i].Subject)
			}
			return struct{}{}
		})
		if err != nil {
			return nil, err
		}
	}
	return present, nil
}
