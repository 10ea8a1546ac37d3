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
	kinds := slices.Concat([]string{NoSpace, NoMemory, Membership, LostWrites, Divergence, DeclaredLosses, SharedName, NoUsers}, MeasuredKinds, QuotedKinds)
	for _, kind := range FindingKinds {
		kinds = append(kinds, kind.Name)
	}
	for _, kind := range kinds {
		if !strings.Contains(firstCells, "`"+kind+"`") {
			t.Errorf("no table of the page has a row for %s", kind)
		}
	}
}

// remedyTests names the test that causes a finding, carries out its remedy, and sees the problem and the finding end.
// Each entry has the file, and a text by which the test waits for the finding.
var remedyTests = map[string][2]string{
	"lost_messages":          {stories, `await("lost_messages"`},
	"skipped_messages":       {stories, `await("skipped_messages"`},
	"refused_messages":       {stories, `await("refused_messages"`},
	"will_lose_messages":     {stories, `await("will_lose_messages"`},
	"wrong_wildcard":         {stories, `await("wrong_wildcard"`},
	"silent_subjects":        {stories, `await("silent_subjects"`},
	"short_history":          {stories, `await("short_history"`},
	"max_ack_pending":        {stories, `await("max_ack_pending"`},
	"small_pulls":            {stories, `await("small_pulls"`},
	"no_worker":              {stories, `await("no_worker"`},
	"redelivering":           {stories, `await("redelivering"`},
	"dead_letters":           {stories, `await("dead_letters"`},
	"stopped_mirror":         {stories, `await("stopped_mirror"`},
	"archive_behind":         {stories, `awaitFindings(t, "archive_behind:")`},
	"old_backup":             {stories, `awaitFindings(t, "old_backup:")`},
	"mqtt_lost_messages":     {devices, `"mqtt_lost_messages"`},
	"mqtt_refused":           {devices, `"mqtt_refused"`},
	"rate_limited":           {"cli/ratelimit_test.go", `"rate_limited"`},
	"mqtt_slow_subscriber":   {"cli/slowsubscriber_test.go", `"mqtt_slow_subscriber"`},
	"mqtt_shared_client_id":  {"cli/causes_test.go", `"mqtt_shared_client_id"`},
	"mqtt_failed_logins":     {"test/mosquitto/files_test.go", `"mqtt_failed_logins"`},
	"mqtt_left_messages":     {"cli/sessions_absent_test.go", `"mqtt_left_messages"`},
	"mqtt_stranded_messages": {"cli/sessions_absent_test.go", `"mqtt_stranded_messages"`},
	"mqtt_queue_filling":     {devices, `"mqtt_queue_filling"`},
	"disk_filling":           {"node/filling_test.go", "findings.DiskFilling"},
	"low_memory":             {"test/regression/leaks_test.go", "low_memory"},
	"memory_filling":         {"node/filling_test.go", "findings.MemoryFilling"},
	"client_memory":          {"test/mqttbench/holders_nats.go", `"client_memory"`},
	"refused_inbox":          {"cli/rights_test.go", "their requests time out"},
	"site_limit":             {"cli/invited_test.go", "raise the limit in its [[site]] table"},
	"failed_backup":          {"systemd/testdata/deploy.sh", "remove the cause, and run `systemctl start"},
}

const (
	stories = "test/integration/remedies_test.go"
	devices = "cli/sessions_test.go"
)

// retiredFindings come only from members and sites that run an earlier release.
var retiredFindings = []string{"mqtt_weak_certificates", "refused_device", "mqtt_ignored_messages"}

func TestEveryKindOfFindingHasATestOfItsRemedy(t *testing.T) {
	for _, kind := range FindingKinds {
		if slices.Contains(retiredFindings, kind.Name) {
			continue
		}
		test, exists := remedyTests[kind.Name]
		if !exists {
			t.Errorf("no test carries out the remedy of %s; write one, and add it to remedyTests", kind.Name)
			continue
		}
		source, err := os.ReadFile("../../" + test[0])
		if !strings.Contains(string(source), test[1]) {
			t.Errorf("%s no longer waits for %s with %q: %v", test[0], kind.Name, test[1], err)
		}
	}
}
