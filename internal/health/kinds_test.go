package health

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestTheManualDescribesEveryKind(t *testing.T) {
	page, err := os.ReadFile("../../docs/concepts/status.md")
	if err != nil {
		t.Fatal(err)
	}
	var firstCells string
	for line := range strings.Lines(string(page)) {
		if cells := strings.Split(line, "|"); len(cells) > 2 {
			firstCells += cells[1]
		}
	}
	kinds := slices.Concat([]string{NoSpace, NoMemory, Membership, LostWrites, Divergence, DeclaredLosses, SharedName}, MeasuredKinds, QuotedKinds)
	for _, kind := range FindingKinds {
		kinds = append(kinds, kind.Name)
	}
	for _, kind := range kinds {
		if !strings.Contains(firstCells, "`"+kind+"`") {
			t.Errorf("no table of the page has a row for %s", kind)
		}
	}
}
