package database

import "cmp"

// ImportPath is the route of a node's monitor that imports a database. The body of the POST is the file. The parameter
// ImportParameter has the ImportOptions in JSON.
const (
	ImportPath      = "/sessions/import"
	ImportParameter = "options"
)

// ImportOptions say how a node imports a database.
type ImportOptions struct {
	Account string            `json:"account"` // "" for the only one
	Bridges map[string]string `json:"bridges"` // their names by their local client IDs
	// Publishers has the names of the bridges by further client IDs, under which they have brought retained messages.
	Publishers map[string]string `json:"publishers,omitempty"`
	// RemoteIDs has the client IDs that Mosquitto has made from its host's name, by the names of the bridges.
	RemoteIDs map[string]string `json:"remote_ids,omitempty"`
	// LoginPrefix comes before the user of each session. With "", a session has no user until its client returns.
	LoginPrefix string `json:"login_prefix"`
	// MaxPayloadBytes is the limit that mosquitto.conf will set, or 0. The node does not run that file yet.
	MaxPayloadBytes int `json:"max_payload_bytes"`
	// Replace first deletes the account's sessions and retained messages.
	Replace bool `json:"replace"`
}

// BridgeOf returns the name of the bridge that a publisher stands for, or "".
func (o ImportOptions) BridgeOf(from Publisher) string {
	if from.Port != 0 {
		return ""
	}
	return cmp.Or(o.Bridges[from.ClientID], o.Publishers[from.ClientID])
}

// UnknownOutcome tells the operator what an import may have done whose end nobody has seen.
func (o ImportOptions) UnknownOutcome() string {
	if o.Replace {
		return "the account has its old MQTT data, Mosquitto's, or none; repeat the command"
	}
	return "either all or nothing was imported; repeat the command, which tells you which"
}
