package monitorclient

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"holdfast/node/internal/serving/definition"
)

// PrintDefinitions prints the objects of a node's cluster as definitions.
func PrintDefinitions(w io.Writer, monitor string) error {
	return printText(w, monitor, http.MethodGet, "/definitions", nil)
}

// PrintDefinitionsDiff prints what a candidate, or else the node's own file, would change.
func PrintDefinitionsDiff(w io.Writer, monitor string, candidate *definition.Candidate) error {
	body, _ := json.Marshal(candidate) // of strings and flags
	return printText(w, monitor, http.MethodPost, "/definitions/diff", body)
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
