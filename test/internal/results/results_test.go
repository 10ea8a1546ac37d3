package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// recordSample runs some tests of the sample, and returns what record prints.
func recordSample(t *testing.T, outcomes string, flags ...string) string {
	t.Helper()
	events, err := exec.Command("go", append([]string{"test", "-json", "./testdata/sample"}, flags...)...).Output()
	if len(events) == 0 { // the exit code says nothing, because some tests fail
		t.Fatal(err)
	}
	var out strings.Builder
	if err := run([]string{"record", outcomes}, bytes.NewReader(events), &out); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestTheOutputHasOnlyTheLogsOfFailures(t *testing.T) {
	outcomes := filepath.Join(t.TempDir(), "outcomes")
	out := recordSample(t, outcomes, "-skip=Crashes") + recordSample(t, outcomes, "-run=Crashes")
	for text, want := range map[string]bool{
		"--- FAIL: TestFails/part": true, "the cause\n        --- SKIP: TestOfAChild": true, "a summary": true,
		"panic: the crash": true, "last words": true,
		"chatter": false, "===": false, "TestPasses": false, "needs a disk": false,
	} {
		if strings.Contains(out, text) != want {
			t.Errorf("the output has %q: %v, want %v:\n%s", text, !want, want, out)
		}
	}
}

func TestATestThatNoStageRunsMustBeListedWithItsReason(t *testing.T) {
	const (
		sample    = "test/internal/results/testdata/sample "
		forgotten = sample + "TestForgotten long test\n"
		flagged   = sample + "TestLongWithAFlag needs a flag\n"
		partly    = sample + "TestPartly/part needs a disk\n"
	)
	outcomes, list := filepath.Join(t.TempDir(), "outcomes"), filepath.Join(t.TempDir(), "skips")
	recordSample(t, outcomes, "-short", "-skip=Crashes")
	recordSample(t, outcomes, "-run=Long")
	recordSample(t, outcomes, "-short", "-run=Long") // as the stage with the race detector does

	var out strings.Builder
	err := run([]string{"list", outcomes}, nil, &out)
	want := "SKIPPED: " + sample + "TestLongWithAFlag: needs a flag\nSKIPPED: " + sample + "TestPartly/part: needs a disk\n"
	if err != nil || out.String() != want {
		t.Errorf("the list has the error %v, and is:\n%s", err, &out)
	}

	for name, c := range map[string]struct{ list, fault string }{
		"complete":       {"# a comment\n\n" + forgotten + flagged + partly, "<nil>"},
		"any test":       {forgotten + sample + "* needs a", "<nil>"},
		"in no tier":     {flagged + partly, "no stage has run " + sample + "TestForgotten"},
		"subtest":        {forgotten + flagged, "no stage has run " + sample + "TestPartly/part"},
		"another reason": {forgotten + partly + sample + "TestLongWithAFlag needs root", "no stage has run " + sample + "TestLongWithAFlag"},
		"no reason":      {forgotten + partly + sample + "TestLongWithAFlag", "needs a package, a test and a reason"},
		"removed test":   {forgotten + flagged + partly + sample + "TestGone needs root", "TestGone, which does not exist"},
	} {
		if err := os.WriteFile(list, []byte(c.list), 0o600); err != nil {
			t.Fatal(err)
		}
		err := run([]string{"check", outcomes, list}, nil, &out)
		if !strings.Contains(fmt.Sprint(err), c.fault) {
			t.Errorf("%s: got %v, want %s", name, err, c.fault)
		}
	}
}
