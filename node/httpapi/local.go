package httpapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/httpapi/logins"
	"holdfast/node/machine"
	"holdfast/node/status/findings"
)

// These bound the lists in the response about a consumer.
const maxBlockedKeys, maxUnacked = 50, 20

// inspect reads the caller's account in this node's state, which may be a little behind the leader's. It returns the
// zero value for an account without streams.
func inspect[T any](r *request, read func(*machine.Account) T) (value T, err error) {
	ctx, cancel := context.WithTimeout(r, logins.RequestTimeout)
	defer cancel()
	var found T // after an error, the loop may still set it
	err = r.api.Inspect(ctx, func(m *machine.Machine) {
		for _, account := range m.AccountsWithStreams() {
			if r.isIn(account) {
				found = read(account)
			}
		}
	})
	if err != nil {
		return value, err
	}
	return found, nil
}

// poll repeats inspect until its value meets a condition. It returns the error late after logins.RequestTimeout.
func poll[T any](r *request, late error, read func(*machine.Account) T, meets func(T) bool) (T, error) {
	ctx, cancel := context.WithTimeoutCause(r, logins.RequestTimeout, late)
	defer cancel()
	for {
		value, err := inspect(r, read)
		if err != nil || meets(value) {
			return value, err
		}
		select {
		case <-ctx.Done():
			return value, context.Cause(ctx)
		case <-time.After(effectPoll):
		}
	}
}

// isIn reports whether an account is the caller's.
func (r *request) isIn(account *machine.Account) bool {
	return cmp.Or(account.Name(), server.DEFAULT_GLOBAL_ACCOUNT) == r.Account
}

func streamNames(a *machine.Account) (names []string) {
	for _, s := range a.Streams() {
		names = append(names, s.Name())
	}
	return names
}

func consumerNames(a *machine.Account, stream string) (names []string) {
	if s := a.Stream(stream); s != nil {
		for _, c := range s.Consumers() {
			names = append(names, c.Name())
		}
	}
	return names
}

// letterStreams returns the sorted names of the streams that have or get dead letters.
func letterStreams(a *machine.Account) (names []string) {
	for _, s := range a.Streams() {
		if s.HasLetters() {
			names = append(names, s.Name())
		}
		for _, c := range s.Consumers() {
			if name := letterStream(c); name != "" {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// letterStream returns the name of the stream that gets a consumer's dead letters, or "".
func letterStream(c *machine.Consumer) string {
	subject := c.DeadLetters().Subject
	if subject == "" {
		return ""
	}
	if target := c.Stream().Account().Match([]byte(subject)); target != nil {
		return target.Name()
	}
	return ""
}

// extensions is the state of a consumer that JetStream's info lacks.
type extensions struct {
	DeadLetters *deadLetters    `json:"dead_letters,omitempty"`
	BlockedKeys *blockedKeys    `json:"blocked_keys,omitempty"`
	Unacked     []unacked       `json:"unacked,omitempty"` // the oldest
	Losses      []findings.Loss `json:"losses,omitempty"`
}

type unacked struct {
	Seq        uint64    `json:"seq"`
	Deliveries uint64    `json:"deliveries"`
	Due        time.Time `json:"due,omitzero"` // when it is delivered again or given up
}

type deadLetters struct {
	Subject  string `json:"subject"`
	Stream   string `json:"stream,omitempty"`
	Stored   uint64 `json:"stored"`
	Waiting  int    `json:"waiting"`
	Obstacle string `json:"obstacle,omitempty"`
}

type blockedKeys struct {
	Count  int          `json:"count"`
	Oldest []blockedKey `json:"oldest"`
}

type blockedKey struct {
	// Key is a part of a subject. It is nil for a caller who may not read the stream.
	Key     *string   `json:"key,omitempty"`
	Seq     uint64    `json:"seq"` // of the message that holds the key
	Time    time.Time `json:"time"`
	Waiting uint64    `json:"waiting"`
}

// extensionsOf describes a consumer, which may be nil.
func extensionsOf(r *request, c *machine.Consumer) (e extensions) {
	if c == nil {
		return e
	}
	e.Losses = lossesOf(r, c)
	if letters := c.DeadLetters(); letters.Subject != "" {
		e.DeadLetters = &deadLetters{letters.Subject, letterStream(c), letters.Stored, letters.Waiting, letters.Obstacle}
	}
	for _, u := range c.Unacked(1, maxUnacked) {
		e.Unacked = append(e.Unacked, unacked{u.Seq, u.Deliveries, u.Due})
	}
	if c.HasKeys() {
		e.BlockedKeys = &blockedKeys{Count: c.BlockedKeys().Count, Oldest: []blockedKey{}}
		for _, k := range c.OldestBlockedKeys(maxBlockedKeys) {
			e.BlockedKeys.Oldest = append(e.BlockedKeys.Oldest, blockedKey{&k.Oldest, k.Seq, k.Time, k.Behind})
		}
	}
	return e
}
