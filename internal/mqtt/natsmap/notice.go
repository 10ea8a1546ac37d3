package natsmap

import "strings"

// IsBridgeNotice reports whether a Mosquitto bridge reports its state on a subject. It does so whether or not its user may.
func IsBridgeNotice(subject string) bool {
	return strings.HasPrefix(subject, "$SYS.broker.connection.") && strings.HasSuffix(subject, ".state")
}
