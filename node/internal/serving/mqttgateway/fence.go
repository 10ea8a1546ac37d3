package mqttgateway

import (
	"bytes"
	"slices"
)

// ownMark ends the reply subject of a Gate's request that may come from its member's own gateway.
const ownMark = ".own"

// IsOwnRequest reports whether a reply subject is that of a request by the gateway of one of the servers.
func IsOwnRequest(reply []byte, servers func() []string) bool {
	if !hasPrefix(reply, repliesPrefix) {
		return hasPrefix(reply, "$MQTT.") && bytes.HasSuffix(reply, []byte(ownMark))
	}
	return slices.ContainsFunc(servers(), func(name string) bool { return hasPrefix(reply, repliesOf(name)) })
}
