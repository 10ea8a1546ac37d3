package config

import "slices"

// retiredKeys are the keys that only earlier releases obey, each with what holds now. A file may keep them with any value,
// because an unknown key stops the node. They have no field in Config, so no reload sees them and no member compares them.
var retiredKeys = map[string]string{
	"mqtt.copy_per_identifier": "a client always gets a copy of a message for each subscription identifier",
	"mqtt.strict_certificates": "the listeners always refuse the certificates that Mosquitto refuses",
}

// noteRetired does not ask to remove the key at once, because a member that runs the previous release, or goes back to it, needs it.
func (s *source) noteRetired(key string, value any) {
	if value == true {
		s.retiredOn = append(s.retiredOn, key)
	}
	s.note(key, "%s is retired and has no effect: %s; remove the key once the upgrade is finalized", key, retiredKeys[key])
}

// SetsRetired reports whether the files set a retired key to true. A running node of the previous release obeys it.
func (c *Config) SetsRetired(key string) bool { return slices.Contains(c.source.retiredOn, key) }
