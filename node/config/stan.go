package config

import (
	"cmp"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/stan/stanmap"
)

// Stan configures the NATS Streaming protocol, with the keys of nats-streaming-server. A nil field
// was left out. A limit of 0 is no limit.
type Stan struct {
	ClusterID      string `toml:"cluster_id"`
	DiscoverPrefix string `toml:"discover_prefix"`
	// Account is the NATS account of the clients. Empty: that of a configuration without accounts.
	Account        string `toml:"account"`
	ReplaceDurable bool   `toml:"replace_durable"`
	// PrivateChannels gives each new channel a subject of its own, so that its stream does not store
	// plain NATS messages to the channel's name.
	PrivateChannels bool `toml:"private_channels"`

	HBInterval  *time.Duration `toml:"hb_interval"`
	HBTimeout   *time.Duration `toml:"hb_timeout"`
	HBFailCount int            `toml:"hb_fail_count"`

	MaxChannels   *int64         `toml:"max_channels"`
	MaxSubs       *int64         `toml:"max_subs"`
	MaxMsgs       *int64         `toml:"max_msgs"`
	MaxBytes      *int64         `toml:"max_bytes" kind:"bytes"`
	MaxAge        *time.Duration `toml:"max_age"`
	MaxInactivity *time.Duration `toml:"max_inactivity"`

	Channels map[string]StanChannel `toml:"channels"` // by name or pattern
}

// StanChannel has the limits of some channels. A nil field is inherited from a wider pattern.
type StanChannel struct {
	MaxMsgs       *int64         `toml:"max_msgs"`
	MaxBytes      *int64         `toml:"max_bytes" kind:"bytes"`
	MaxSubs       *int64         `toml:"max_subs"`
	MaxAge        *time.Duration `toml:"max_age"`
	MaxInactivity *time.Duration `toml:"max_inactivity"`
}

// Settings returns the table with its defaults filled in, or nil if there is no table.
func (s *Stan) Settings() *stanmap.Settings {
	if s == nil {
		return nil
	}
	all := stanmap.DefaultSettings()
	all.ClusterID, all.DiscoverPrefix = cmp.Or(s.ClusterID, all.ClusterID), cmp.Or(s.DiscoverPrefix, all.DiscoverPrefix)
	all.ReplaceDurable, all.HeartbeatFailCount = s.ReplaceDurable, cmp.Or(s.HBFailCount, all.HeartbeatFailCount)
	all.PrivateChannels = s.PrivateChannels
	stanmap.Override(&all.HeartbeatInterval, s.HBInterval)
	stanmap.Override(&all.HeartbeatTimeout, s.HBTimeout)
	if s.MaxChannels != nil {
		all.MaxChannels = int(*s.MaxChannels)
	}
	all.Limits = all.Limits.With(stanmap.Overrides{MaxMsgs: s.MaxMsgs, MaxBytes: s.MaxBytes, MaxSubs: s.MaxSubs, MaxAge: s.MaxAge, MaxInactivity: s.MaxInactivity})
	all.Channels = make(map[string]stanmap.Overrides)
	for pattern, limits := range s.Channels {
		all.Channels[pattern] = stanmap.Overrides(limits)
	}
	return &all
}

var stanClusterID = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,255}$`)

// shortestMaxAge is the lowest max_age that a stream can have.
const shortestMaxAge = 100 * time.Millisecond

func (c *Config) checkStan() {
	s := c.Stan
	if s == nil {
		return
	}
	if s.ClusterID != "" && !stanClusterID.MatchString(s.ClusterID) {
		c.source.complain("stan.cluster_id", "stan.cluster_id = %q: use only letters, digits, - and _", s.ClusterID)
	}
	if s.DiscoverPrefix != "" && (!stanmap.ValidChannel(s.DiscoverPrefix) || strings.HasPrefix(s.DiscoverPrefix, "$")) {
		c.source.complain("stan.discover_prefix", "stan.discover_prefix = %q: must be a subject without wildcards that does not begin with $", s.DiscoverPrefix)
	}
	checkPositive := func(key string, value *time.Duration) {
		if value != nil && *value == 0 {
			c.source.complain(key, "%s must be above 0; omit the key for the default", key)
		}
	}
	checkAge := func(key string, age *time.Duration) {
		if age != nil && *age > 0 && *age < shortestMaxAge {
			c.source.complain(key, `%s = "%v": must be at least %v, or 0 for no limit`, key, *age, shortestMaxAge)
		}
	}
	checkPositive("stan.hb_interval", s.HBInterval)
	checkPositive("stan.hb_timeout", s.HBTimeout)
	checkAge("stan.max_age", s.MaxAge)
	for _, pattern := range slices.Sorted(maps.Keys(s.Channels)) {
		key := join("stan.channels", pattern)
		if !stanmap.ValidPattern(pattern) {
			c.source.complain(key, `stan.channels has %q: must be the name of a channel, or a pattern such as "orders.*" or "orders.>"`, pattern)
		}
		checkAge(key+".max_age", s.Channels[pattern].MaxAge)
	}
}

// namedTables fills a map from tables whose names the user chooses.
func (d *decoder) namedTables(path string, value any, target reflect.Value) {
	trees, ok := value.(map[string]any)
	if !ok {
		d.complain(path, `%s must be tables such as [%s."NAME"], it is %s`, path, path, typeName(value))
		return
	}
	target.Set(reflect.MakeMap(target.Type()))
	for _, name := range slices.Sorted(maps.Keys(trees)) {
		tree, _ := trees[name].(map[string]any)
		for _, inner := range slices.Sorted(maps.Keys(tree)) {
			if _, nested := tree[inner].(map[string]any); nested {
				d.complain(join(path, name+"."+inner), `a name with a dot needs quotes: write [%s."%s.%s"]`, path, name, inner)
				delete(tree, inner)
			}
		}
		element := reflect.New(target.Type().Elem()).Elem()
		d.value(join(path, name), trees[name], element, "")
		target.SetMapIndex(reflect.ValueOf(name), element)
	}
}

func (d *decoder) duration(path string, value any) time.Duration {
	duration, err := parseDuration(value)
	if err != nil {
		d.complain(path, "%s = %v", d.name(path), err)
	} else if duration < 0 && !d.api {
		d.complain(path, "%s = %s: must not be negative", path, shown(value))
		return 0
	}
	return duration
}

// maxLimit keeps sums of limits far from overflow.
const maxLimit = 1 << 53

// limit returns a whole number that is not negative. With the kind "bytes" it may have a unit.
func (d *decoder) limit(path string, value any, kind string) int64 {
	number := -1.0
	switch v := value.(type) {
	case int64:
		number = float64(v)
	case float64:
		number = v
	case string:
		if whole, err := strconv.ParseInt(trimBlanks(v), 10, 64); err == nil {
			number = float64(whole)
		} else if mb, ok := parseMB(trimBlanks(v)); ok && kind == "bytes" {
			number = math.Ceil(mb * (1 << 20)) // up, because 0 is no limit
		}
		value = strconv.Quote(v)
	}
	switch {
	case number >= 0 && number == math.Floor(number):
		return int64(min(number, maxLimit))
	case kind == "bytes":
		d.complain(path, `%s = %v: must be a number of bytes, a size such as "1GB", or 0 for no limit`, path, value)
	default:
		d.complain(path, "%s = %v: must be a whole number, or 0 for no limit", path, value)
	}
	return 0
}
