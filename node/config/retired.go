package config

// retiredKeys are the keys that only earlier releases obey, each with what holds now. A file may keep them with any value,
// because an unknown key stops the node. They have no field in Config, so no reload sees them and no member compares them.
var retiredKeys = map[string]string{
	"mqtt.copy_per_identifier": "a client always gets a copy of a message for each subscription identifier",
}

// noteRetired does not ask to remove the key at once, because a member that runs the previous release, or goes back to it, needs it.
func (s *source) noteRetired(key string) {
	s.note(key, "%s is retired and has no effect: %s; remove the key once the upgrade is finalized", key, retiredKeys[key])
}
