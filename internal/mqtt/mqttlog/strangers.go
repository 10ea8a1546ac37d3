package mqttlog

import "strings"

// UserMark stands between the client ID and the user in the ID of a stranger's session. No client may have it in its ID.
const UserMark = "$user:"

// PresentedID returns the client ID that the device of a session has sent.
func PresentedID(sessionID string) string {
	clientID, _, _ := strings.Cut(sessionID, UserMark)
	return clientID
}

// IsSeparate reports whether an ID is that of a stranger's session.
func IsSeparate(sessionID string) bool { return strings.Contains(sessionID, UserMark) }
