package mqttlog

import (
	"math"
	"strings"

	"holdfast/protocol"
)

// This file has the words of feature.SharedQueues.

// The kinds that only a leader writes.
const (
	Restrict   Kind = iota + 40 // ClientID, User, Rights, and the filter of Subscription
	ForgetWill                  // ClientID; the will of From is not published
)

// NeedsSharedQueues reports whether a member below that level cannot read the command.
func (c *Command) NeedsSharedQueues() bool {
	return c.Kind == Restrict || c.Kind == ForgetWill || c.Kind == Bridge || c.Rights != "" || c.Limits.AreShared()
}

// AreShared reports whether these are the limits of feature.SharedQueues. The first such limits convert an account.
func (l Limits) AreShared() bool { return l.Memory > 0 }

// AppendShared encodes the limits that Append leaves out. They must come last, because older limits lack them.
func (l *Limits) AppendShared(dst []byte) []byte {
	if !l.AreShared() {
		return dst
	}
	return fields(dst).number(l.Memory).number(l.GrantedBytes).number(uint64(l.AbsenceSeconds))
}

// ReadShared decodes the result of AppendShared.
func (l *Limits) ReadShared(r *protocol.Reader) {
	if len(r.Rest) == 0 {
		return
	}
	l.Memory = r.Uvarint()
	l.GrantedBytes = r.Uvarint()
	l.AbsenceSeconds = uint32(ReadAtMost(r, math.MaxUint32))
	if !l.AreShared() {
		r.Fail()
	}
}

// Rights say which of the subjects of a filter its user may read. They are rules, and the first rule that matches a subject
// decides. A subject that no rule matches is permitted, so the zero value narrows nothing.
//
// A rule is + or -, a NATS pattern and a space. Unlike in a filter, a last token > does not match its parent.
type Rights string

// Allow appends a rule that permits the subjects of a pattern.
func (r Rights) Allow(pattern string) Rights { return r + Rights("+"+pattern+" ") }

// Deny appends a rule that forbids them.
func (r Rights) Deny(pattern string) Rights { return r + Rights("-"+pattern+" ") }

// Patterns returns the pattern of each rule.
func (r Rights) Patterns() (patterns []string) {
	for rule := range strings.SplitSeq(string(r), " ") {
		if rule != "" {
			patterns = append(patterns, rule[1:])
		}
	}
	return patterns
}

// Permit reports whether the user may read a subject.
func (r Rights) Permit(subject string) bool {
	for rest := string(r); rest != ""; {
		var rule string
		rule, rest, _ = strings.Cut(rest, " ")
		if rule != "" && matchesRule(rule[1:], subject) {
			return rule[0] == '+'
		}
	}
	return true
}

func matchesRule(pattern, subject string) bool {
	for pattern != ">" {
		wanted, patternRest, patternGoesOn := strings.Cut(pattern, ".")
		token, subjectRest, subjectGoesOn := strings.Cut(subject, ".")
		if wanted != "*" && wanted != token {
			return false
		}
		if !patternGoesOn || !subjectGoesOn {
			return patternGoesOn == subjectGoesOn
		}
		pattern, subject = patternRest, subjectRest
	}
	return true
}
