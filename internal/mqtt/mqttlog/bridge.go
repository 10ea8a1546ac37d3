package mqttlog

// bridgePrefix begins the client IDs that are reserved for bridges.
const bridgePrefix = "$bridge/"

// BridgeSession returns the client ID of the session that has the backlog of a bridge. Its messages have their local topics.
func BridgeSession(name string) string { return bridgePrefix + name }
