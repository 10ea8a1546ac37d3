package losscause

import (
	"fmt"
	"slices"
	"strings"
)

// IntendedKey is the key in the metadata of a stream or consumer that lists the causes whose losses the operator
// intends. The names are separated by commas.
const IntendedKey = "holdfast.intended_losses"

// Set is a set of causes. The zero value is empty.
type Set uint64

// declarable has the causes that follow from a setting. The others are faults, which nobody intends.
const declarable Set = 1<<MaxMsgs | 1<<MaxBytes | 1<<MaxPerSubject | 1<<MaxAge | 1<<TTL | 1<<MaxDeliver | 1<<Inactive |
	1<<MaxMsgSize | 1<<Sealed | 1<<Condition | 1<<Retention

// The names for the messages that a source passes over. Only the leader counts them, so they are no Cause.
const (
	SourceStart = "source_start" // a new source has begun behind them
	DuplicateID = "duplicate_id" // the stream knew their Nats-Msg-Id
)

// statusOnly has the further names that IntendedKey may have. Declared leaves them out, because its result enters
// the replicated state, whose meaning is fixed for each released level.
var statusOnly = []string{NoInterest.String(), SourceStart, DuplicateID}

// Intends reports whether IntendedKey in the metadata has a name.
func Intends(metadata map[string]string, name string) bool {
	for listed := range strings.SplitSeq(metadata[IntendedKey], ",") {
		if strings.TrimSpace(listed) == name {
			return true
		}
	}
	return false
}

// Has reports whether the set has the cause.
func (s Set) Has(c Cause) bool { return s&(1<<c) != 0 }

// String returns the names as a value of IntendedKey.
func (s Set) String() string {
	var names []string
	for c := Cause(0); c.Known(); c++ {
		if s.Has(c) {
			names = append(names, c.String())
		}
	}
	return strings.Join(names, ",")
}

// Declarable reports whether IntendedKey may name the cause.
func (c Cause) Declarable() bool { return declarable.Has(c) || c == NoInterest }

// Declared returns the causes that the metadata declares as intended. It skips the names that Check refuses, because
// an earlier release has accepted any text.
func Declared(metadata map[string]string) Set {
	declared, _ := parse(metadata[IntendedKey])
	return declared
}

// Check returns an error if IntendedKey in the metadata has a name that is no declarable cause.
func Check(metadata map[string]string) error {
	_, wrong := parse(metadata[IntendedKey])
	if len(wrong) > 0 {
		return fmt.Errorf("metadata %s: %.40q is no cause that can be intended; choose from %s,%s",
			IntendedKey, wrong[0], declarable, strings.Join(statusOnly, ","))
	}
	return nil
}

func parse(value string) (declared Set, wrong []string) {
	if value == "" {
		return 0, nil
	}
	for name := range strings.SplitSeq(value, ",") {
		c, known := Named(strings.TrimSpace(name))
		if known && declarable.Has(c) {
			declared |= 1 << c
		} else if !slices.Contains(statusOnly, strings.TrimSpace(name)) {
			wrong = append(wrong, name)
		}
	}
	return declared, wrong
}
