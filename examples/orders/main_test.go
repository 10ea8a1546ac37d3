package main

import (
	"os"
	"strings"
	"testing"
)

// TestTheGoSampleWorks in test/clients runs the program.
func TestTheManualShowsThisRetry(t *testing.T) {
	source, err := os.ReadFile("main.go")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/develop/applications.md")
	if err != nil {
		t.Fatal(err)
	}
	_, excerpt, _ := strings.Cut(string(page), "```go\n")
	excerpt, _, _ = strings.Cut(excerpt, "```")
	if !strings.Contains(excerpt, "func retry") || !strings.Contains(string(source), excerpt) {
		t.Error("applications.md does not show the function retry as it is")
	}
}
