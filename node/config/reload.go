package config

import (
	"errors"
	"reflect"
)

// ErrNoFile means that a configuration was not loaded from a file, so it cannot be read again.
var ErrNoFile = errors.New("the node was started without a configuration file")

// Reread loads the file of c again, with the same overrides and the given further checks. It does
// not change c. The errors are those of Load, and ErrNoFile.
func (c *Config) Reread(further ...func(*Config)) (*Config, error) {
	if c.source.file == "" && c.source.overrides.Mosquitto == "" {
		return nil, ErrNoFile
	}
	return read(c.source.file, c.source.overrides, func(next *Config) {
		next.source.runsAs = c.Name
		next.check(further)
	})
}

// IsMember reports whether the member list has an entry for this node. A list without one is the
// node's consent to leave the cluster. Load accepts such a list only if the store is this member's.
func (c *Config) IsMember() bool { return c.self() != nil }

// ChangedKeys lists the keys whose values differ in the two configurations, by their paths, such
// as nats.listen. The member list is the one key cluster.member.
func (c *Config) ChangedKeys(other *Config) []string {
	return changedKeys("", reflect.ValueOf(*c), reflect.ValueOf(*other))
}

func changedKeys(prefix string, a, b reflect.Value) (keys []string) {
	for i := range a.NumField() {
		switch key := a.Type().Field(i).Tag.Get("toml"); {
		case key == "":
		case a.Field(i).Kind() == reflect.Struct:
			keys = append(keys, changedKeys(prefix+key+".", a.Field(i), b.Field(i))...)
		case !reflect.DeepEqual(a.Field(i).Interface(), b.Field(i).Interface()):
			keys = append(keys, prefix+key)
		}
	}
	return keys
}
