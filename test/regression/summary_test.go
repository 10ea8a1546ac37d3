package regression

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// summary has the names of the trials that show each change. One fault usually shows in dozens of trials.
type summary map[change][]string

func (s summary) report(t *testing.T) {
	byText := func(a, b change) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) }
	for _, c := range slices.SortedFunc(maps.Keys(s), byText) {
		text := fmt.Sprintf("%s: was %q, is %q, in\n%s", c.aspect, c.was, c.is, strings.Join(mergeNames(s[c]), "\n"))
		if c.isGain {
			t.Log("better:", text)
		} else {
			t.Error("differs:", text)
		}
	}
}

// mergeNames joins the names that differ in one choice. For example, "a, x" and "a, y" become "a, x|y".
func mergeNames(names []string) []string {
	var rows [][]string
	var columns int
	for _, name := range names {
		row := strings.Split(name, ", ")
		rows = append(rows, row)
		columns = max(columns, len(row))
	}
	for column := columns - 1; column >= 0; column-- {
		rows = mergeColumn(rows, column)
	}
	var merged []string
	for _, row := range rows {
		merged = append(merged, strings.Join(row, ", "))
	}
	return merged
}

func mergeColumn(rows [][]string, column int) (merged [][]string) {
	for _, row := range rows {
		at := slices.IndexFunc(merged, func(other []string) bool {
			return column < min(len(row), len(other)) &&
				slices.Equal(row[:column], other[:column]) && slices.Equal(row[column+1:], other[column+1:])
		})
		if at < 0 {
			merged = append(merged, row)
		} else {
			merged[at][column] += "|" + row[column]
		}
	}
	return merged
}

func TestMergedNamesStandForTheSameTrials(t *testing.T) {
	got := mergeNames([]string{"a, x", "a, y", "b, x", "b, y", "c, x", "d"})
	if want := []string{"a|b, x|y", "c, x", "d"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
