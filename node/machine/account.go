package machine

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/quota"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
	"holdfast/protocol"
)

// DefaultAccount is the name of the account that holds the streams of a cluster without accounts.
const DefaultAccount = ""

// Account is the streams of one NATS account. Stream names and subjects of different accounts are
// independent. Machine.Account creates an account on first use. Its existence is not part of the
// replicated state, but its streams and limits are.
type Account struct {
	machine *Machine
	name    string
	streams map[string]*Stream
	ordered []*Stream          // streams sorted by name; nil after a stream was added or removed
	intakes map[string]*Stream // streams that are being restored; see intake.go
	router  wildcard.Router[Stream]
	mirrors map[string][]string // by the name of an origin: the sorted names of its mirrors
	outbox  Outbox
	// storedPatterns caches, for a pattern, whether a stream stores a subject that it covers. It is
	// dropped when the account's subjects change.
	storedPatterns map[string]bool

	quota     quota.Account // see limits.go
	limitedBy Incarnation   // of the command that set the limits; 0 for none
}

// Account returns the account of that name.
func (m *Machine) Account(name string) *Account {
	a := m.accounts[name]
	if a == nil {
		a = &Account{machine: m, name: name, streams: make(map[string]*Stream)}
		a.quota.SetLimits(DefaultLimits)
		m.accounts[name] = a
	}
	return a
}

// Name is the account's name.
func (a *Account) Name() string { return a.name }

func byIncarnation(a, b *Stream) int { return cmp.Compare(a.incarnation, b.incarnation) }

// Stream returns the stream of that name, or nil.
func (a *Account) Stream(name string) *Stream { return a.streams[name] }

// StreamCount is the number of the account's streams.
func (a *Account) StreamCount() int { return len(a.streams) }

// AccountsWithStreams returns the accounts that have streams, sorted by name.
func (m *Machine) AccountsWithStreams() []*Account {
	return m.accountsWhere(func(a *Account) bool { return len(a.streams) > 0 })
}

// accountsWhere returns the selected accounts, sorted by name.
func (m *Machine) accountsWhere(selected func(*Account) bool) []*Account {
	var all []*Account
	for _, a := range m.accounts {
		if selected(a) {
			all = append(all, a)
		}
	}
	slices.SortFunc(all, func(a, b *Account) int { return cmp.Compare(a.name, b.name) })
	return all
}

// ConsumerCount is the number of consumers of the account's streams that the API shows.
func (a *Account) ConsumerCount() int {
	count := 0
	for _, s := range a.streams {
		count += s.consumers.public
	}
	return count
}

// Streams returns the account's streams, ordered by name. The list must not be changed.
func (a *Account) Streams() []*Stream {
	if a.ordered == nil {
		a.ordered = slices.SortedFunc(maps.Values(a.streams), byName)
	}
	return a.ordered
}

func byName(a, b *Stream) int { return cmp.Compare(a.config.Name, b.config.Name) }

// Listening returns the streams with a subject that overlaps the filter, sorted by name. An empty
// filter selects all. As in a NATS cluster, a stream without subjects counts as listening to its
// name. The caller must not change the list.
func (a *Account) Listening(filter string) []*Stream {
	if filter == "" || filter == wildcard.AnyTail {
		return a.Streams()
	}
	var found []*Stream
	a.router.Overlapping(filter, func(s *Stream) bool {
		found = append(found, s)
		return true
	})
	named := []*Stream{a.streams[filter]}
	if filter == wildcard.AnyToken {
		named = a.Streams()
	}
	for _, s := range named {
		if s != nil && len(s.config.Subjects) == 0 {
			found = append(found, s)
		}
	}
	slices.SortFunc(found, byName)
	return slices.Compact(found)
}

// MirrorsOf returns the sorted names of the mirrors of a stream. The caller must not change the list.
func (a *Account) MirrorsOf(name string) []string { return a.mirrors[name] }

// Match returns the account's stream that stores messages of that subject, or
// nil. It does not allocate.
func (a *Account) Match(subject []byte) *Stream { return a.router.Match(subject) }

// Consumer returns the consumer of that name on the stream of that name, or nil.
func (a *Account) Consumer(stream, name string) *Consumer {
	if s := a.streams[stream]; s != nil {
		return s.Consumer(name)
	}
	return nil
}

// register makes a stream known under its name and subjects.
func (a *Account) register(s *Stream) {
	a.streams[s.config.Name], a.ordered, a.storedPatterns = s, nil, nil
	if mirror := s.config.Mirror; mirror != nil {
		names := a.mirrors[mirror.Name]
		at, _ := slices.BinarySearch(names, s.config.Name)
		ram.SetIn(&a.mirrors, mirror.Name, slices.Insert(names, at, s.config.Name))
	}
	for _, subject := range s.config.Subjects {
		a.router.Add(subject, s)
	}
}

// unregister undoes register, or ends an intake.
func (a *Account) unregister(s *Stream) {
	if s.intake {
		delete(a.intakes, s.config.Name)
		return
	}
	delete(a.streams, s.config.Name)
	a.ordered, a.storedPatterns = nil, nil
	if mirror := s.config.Mirror; mirror != nil {
		left := slices.DeleteFunc(a.mirrors[mirror.Name], func(name string) bool { return name == s.config.Name })
		if a.mirrors[mirror.Name] = left; len(left) == 0 {
			delete(a.mirrors, mirror.Name)
		}
	}
	for _, subject := range s.config.Subjects {
		a.router.Remove(subject)
	}
}

// admitSubjects checks that a stream may have these subjects. Self is the stream in an update, or nil.
func (a *Account) admitSubjects(subjects []string, self *Stream) *server.ApiError {
	switch {
	case a.overlaps(subjects, self):
		return server.NewJSStreamSubjectOverlapError()
	case !a.router.Admits(subjects):
		return validate.InvalidStream("the subjects of all streams have wildcards at too many different places")
	}
	return nil
}

// Up to fewWild subjects with a "*" are looked up in the router, where each may visit all subjects.
// For more, one pass over all subjects with a wildcard.Table is faster.
const fewWild = 4

func countWild(subjects []string) (wild int) {
	for _, subject := range subjects {
		if strings.Contains(subject, wildcard.AnyToken) {
			wild++
		}
	}
	return wild
}

// overlaps reports whether a stream other than self has a subject that overlaps one of these.
func (a *Account) overlaps(subjects []string, self *Stream) bool {
	if countWild(subjects) > fewWild {
		table := wildcard.NewTable(subjects)
		collides := func(subject string) bool { return table.Has(subject, wildcard.Overlapping) }
		for _, s := range a.streams {
			if s != self && slices.ContainsFunc(s.config.Subjects, collides) {
				return true
			}
		}
		return false
	}
	for _, subject := range subjects {
		if !a.router.Overlapping(subject, func(s *Stream) bool { return s == self }) {
			return true
		}
	}
	return false
}

// namedAccount reads the name of an account from a command, and returns the account.
func (m *Machine) namedAccount(body *protocol.Reader) *Account {
	name := string(body.Bytes(body.Uvarint()))
	if body.Failed() {
		return nil
	}
	return m.Account(name)
}
