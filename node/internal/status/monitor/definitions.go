package monitor

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"holdfast/node/internal/serving/definition"
)

// maxCandidateBytes leaves space for the escapes and the keys of JSON.
const maxCandidateBytes = 4 * definition.MaxBytes

// Definitions builds the texts of `holdfast definitions`.
type Definitions interface {
	List(ctx context.Context) (string, error)
	// Diff uses the node's own file if the candidate is nil.
	Diff(ctx context.Context, candidate *definition.Candidate) (string, error)
}

// ServeDefinitions adds the routes of `holdfast definitions`.
func (m *Monitor) ServeDefinitions(source Definitions) {
	m.serveState("GET /definitions", func(r *http.Request) (string, error) { return source.List(r.Context()) })
	m.serveState("POST /definitions/diff", func(r *http.Request) (string, error) {
		var candidate *definition.Candidate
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
