package monitor

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"net/http"

	"holdfast/internal/host/container"
	"holdfast/node/status/nodestatus"
)

// StatusFor returns the part of a status, which may be nil, that the sender of a request may see.
func StatusFor(r *http.Request, s *nodestatus.Status) *nodestatus.Status {
	if s == nil || IsOperator(r) {
		return s
	}
	return nodestatus.Public(s, howToRun("status"))
}

// howToRun says how somebody runs a command as the operator.
func howToRun(command string) string {
	if container.IsInside() {
		return "run `holdfast " + command + "` in the node's container (with podman exec or docker exec)"
	}
	return "run `sudo holdfast " + command + "` on the node's machine"
}

var aliasKey = rand.Text()

// Alias returns a stand-in for a name, for readers that only need to tell names apart. It changes with each start of the
// process. Its key is secret, so that nobody can check a guess. The alias of "" is "".
func Alias(name string) string {
	if name == "" {
		return ""
	}
	mac := hmac.New(sha256.New, []byte(aliasKey))
	mac.Write([]byte(name))
	return hex.EncodeToString(mac.Sum(nil)[:8])
}
