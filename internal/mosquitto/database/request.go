package database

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
	// Replace first deletes the account's sessions and retained messages.
	Replace bool `json:"replace"`
}
