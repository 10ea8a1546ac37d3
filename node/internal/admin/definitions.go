package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"holdfast/node/internal/definition"
)

const (
	definitionsPath = "/definitions"
	diffPath        = "/definitions/diff"
	// maxCandidateBytes leaves space for the escapes and the keys of JSON.
	maxCandidateBytes = 4 * definition.MaxBytes
)

// Candidate has the definitions of a file that the node has not read itself.
type Candidate struct{ Definitions []definition.Written }

// Definitions builds the texts of `holdfast definitions`.
type Definitions interface {
	List(ctx context.Context) (string, error)
	// Diff uses the node's own file if the candidate is nil.
	Diff(ctx context.Context, candidate *Candidate) (string, error)
}

// ServeDefinitions adds the routes of `holdfast definitions`.
func (m *Monitor) ServeDefinitions(source Definitions) {
	m.serveState("GET "+definitionsPath, func(r *http.Request) (string, error) { return source.List(r.Context()) })
	m.serveState("POST "+diffPath, func(r *http.Request) (string, error) {
		var candidate *Candidate
		if err := json.NewDecoder(io.LimitReader(r.Body, maxCandidateBytes)).Decode(&candidate); err != nil {
			return "", fmt.Errorf("the definitions are malformed or too large: %w", err)
		}
		return source.Diff(r.Context(), candidate)
	})
}

// serveState adds an operator's route for a text about the state. A node that does not serve may have
// none of that state.
func (m *Monitor) serveState(pattern string, build func(*http.Request) (string, error)) {
	m.HandleForOperator(pattern, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status := m.board.Status(); status == nil || !status.Serving {
			http.Error(w, "it does not serve; `holdfast status` says why", http.StatusServiceUnavailable)
		} else if text, err := build(r); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
		} else {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			io.WriteString(w, text)
		}
	}))
}

// PrintDefinitions prints the objects of a node's cluster as definitions.
func PrintDefinitions(w io.Writer, monitor string) error {
	return printText(w, monitor, http.MethodGet, definitionsPath, nil)
}

// PrintDefinitionsDiff prints what a candidate, or else the node's own file, would change.
func PrintDefinitionsDiff(w io.Writer, monitor string, candidate *Candidate) error {
	body, _ := json.Marshal(candidate) // of strings and flags
	return printText(w, monitor, http.MethodPost, diffPath, body)
}

func printText(w io.Writer, monitor, method, path string, body []byte) error {
	response, err := send(context.Background(), responseTimeout, monitor, method, path, body)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch text, err := io.ReadAll(response.Body); {
	case err != nil:
		return fmt.Errorf("contact the node at %s: %w", monitor, err)
	case response.StatusCode == http.StatusNotFound || !strings.HasPrefix(response.Header.Get("Content-Type"), "text/plain"):
		return fmt.Errorf("%s knows no definitions: it is a node of an older release, or another HTTP server", monitor)
	case response.StatusCode != http.StatusOK:
		return &refusal{monitor, strings.TrimSpace(string(text))}
	default:
		_, err = w.Write(text)
		return err
	}
}
