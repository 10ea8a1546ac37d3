package stanmap

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// Settings configure the NATS Streaming front end. A limit of 0 is no limit.
type Settings struct {
	ClusterID, DiscoverPrefix string
	ReplaceDurable            bool
	PrivateChannels           bool // new channels get a subject of their own; see Subject

	HeartbeatInterval, HeartbeatTimeout time.Duration
	HeartbeatFailCount                  int

	MaxChannels int
	Limits      Limits
	Channels    map[string]Overrides // by name or pattern
}

// Limits are those of one channel. The JSON names are those of the monitor's page storez.
type Limits struct {
	MaxMsgs       int64         `json:"max_msgs"`
	MaxBytes      int64         `json:"max_bytes"`
	MaxAge        time.Duration `json:"max_age"`
	MaxSubs       int64         `json:"max_subscriptions"`
	MaxInactivity time.Duration `json:"max_inactivity"`
}

// Overrides replace the limits that are not nil.
type Overrides struct {
	MaxMsgs, MaxBytes, MaxSubs *int64
	MaxAge, MaxInactivity      *time.Duration
}

// DefaultSettings returns the defaults of nats-streaming-server.
func DefaultSettings() Settings {
	return Settings{
		ClusterID: "test-cluster", DiscoverPrefix: "_STAN.discover",
		HeartbeatInterval: 30 * time.Second, HeartbeatTimeout: 10 * time.Second, HeartbeatFailCount: 10,
		MaxChannels: 100, Limits: Limits{MaxMsgs: 1_000_000, MaxBytes: 1_024_000_000, MaxSubs: 1000},
	}
}

// With returns the limits after the overrides.
func (l Limits) With(o Overrides) Limits {
	Override(&l.MaxMsgs, o.MaxMsgs)
	Override(&l.MaxBytes, o.MaxBytes)
	Override(&l.MaxSubs, o.MaxSubs)
	Override(&l.MaxAge, o.MaxAge)
	Override(&l.MaxInactivity, o.MaxInactivity)
	return l
}

// Override sets *target to *value unless value is nil.
func Override[T any](target, value *T) {
	if value != nil {
		*target = *value
	}
}

// LimitsOf returns the limits of a channel or a pattern. All patterns that cover it apply, from the
// widest to the narrowest.
func (s *Settings) LimitsOf(channel string) Limits {
	tokens := strings.Split(channel, ".")
	patterns := slices.DeleteFunc(slices.Collect(maps.Keys(s.Channels)), func(pattern string) bool {
		return !covers(strings.Split(pattern, "."), tokens)
	})
	// Two patterns that cover one name first differ in a token that is a wildcard in at least one.
	rank := strings.NewReplacer(">", "\x00", "*", "\x01")
	slices.SortFunc(patterns, func(a, b string) int { return strings.Compare(rank.Replace(a), rank.Replace(b)) })
	limits := s.Limits
	for _, pattern := range patterns {
		limits = limits.With(s.Channels[pattern])
	}
	return limits
}

// Names reports whether Channels has a channel, or a pattern that covers it.
func (s *Settings) Names(channel string) bool {
	tokens := strings.Split(channel, ".")
	for pattern := range s.Channels {
		if covers(strings.Split(pattern, "."), tokens) {
			return true
		}
	}
	return false
}

func covers(pattern, name []string) bool {
	for i, token := range pattern {
		switch {
		case i == len(name):
			return false
		case token == ">":
			return true
		case token != name[i] && (token != "*" || name[i] == ">"):
			return false
		}
	}
	return len(pattern) == len(name)
}
