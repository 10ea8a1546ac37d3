package metrics

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/holder"
	"holdfast/internal/mqtt/bridge"
	"holdfast/node/machine"
	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
	"holdfast/node/status/silence"
	"holdfast/test/tier"
)

const (
	root      = "../../../../"
	reference = root + "docs/reference/metrics.md"
	rules     = root + "contrib/prometheus/alerts.yml"
	ruleTests = root + "contrib/prometheus/alerts_test.yml"
	dashboard = root + "contrib/grafana/holdfast.json"
)

// fullScrape has every metric that a node can have.
func fullScrape() string {
	return scrape(&nodestatus.Status{
		Level: 2, Foundings: []string{"epoch 1"}, Role: "leader", LastBackup: time.Now(), Archives: []nodestatus.ArchiveStatus{{Target: "dir"}},
		MemoryHolders: []holder.Holder{{Kind: holder.Keys}}, ExpectingStreams: []*silence.Stream{{}},
		Findings: []nodestatus.Finding{{Kind: "no_worker"}}, Bridges: []bridge.Status{{Name: "b", SpaceSeconds: new(int64)}},
		Uplinks: []nodestatus.UplinkStatus{{Account: "A"}}, Certificates: []nodestatus.CertificateStatus{{Use: "tls"}},
		Sources: nodestatus.SourcesStatus{Worst: []nodestatus.SourceStatus{{Stream: "S"}}},
		Members: []nodestatus.MemberStatus{{Name: "n1", Version: "v1", Lag: new(uint64), Joining: &nodestatus.JoiningStatus{Total: 1}}},
	}, &streamstats.Inventory{Streams: []streamstats.Stream{{Name: "S"}}, Consumers: []streamstats.Consumer{{Name: "C", Letters: machine.DeadLetters{Subject: "dead"}, Losses: []findings.Loss{{Cause: "max_age"}}, Keys: &machine.BlockedKeys{Count: 1}}}})
}

func read(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// pairs maps the first group of each match to the second group.
func pairs(pattern, text string) map[string]string {
	found := map[string]string{}
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found[match[1]] = match[2]
	}
	return found
}

// promtool runs Prometheus's own checker, from the PATH or from `make tools`.
func promtool(t *testing.T, input string, arguments ...string) {
	t.Helper()
	program := tier.Program(t, "promtool", root+".tools/prometheus/promtool")
	command := exec.Command(program, arguments...)
	command.Stdin = strings.NewReader(input)
	if out, err := command.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(arguments, " "), err, out)
	}
}

func TestMetricsPassPromtool(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	promtool(t, fullScrape(), "check", "metrics")
}

// documentedType is the rule by which the reference gives the type of a metric.
func documentedType(name string) string {
	switch {
	case strings.HasSuffix(name, "_total"):
		return "counter"
	case strings.HasSuffix(name, "_duration_seconds"):
		return "histogram"
	}
	return "gauge"
}

func TestTheReferenceListsEveryMetric(t *testing.T) {
	page, text := fullScrape(), read(t, reference)
	served, listed := pairs(`(?m)^# TYPE (holdfast_\w+) (\w+)`, page), pairs("(?m)^\\| `(holdfast_\\w+)[^`]*` \\| (.+) \\|", text)
	for name, kind := range served {
		if listed[name] == "" {
			t.Errorf("the reference lacks %s", name)
		}
		if kind != documentedType(name) {
			t.Errorf("%s is a %s, but the reference calls such a name a %s", name, kind, documentedType(name))
		}
	}
	for name := range listed {
		if served[name] == "" {
			t.Errorf("the reference lists %s, which does not exist", name)
		}
	}
	for name, labels := range pairs(`(?m)^(holdfast_\w+)\{(.*)\}`, page) {
		row := fmt.Sprintf("`%s{%s}`", name, strings.Join(slices.Sorted(maps.Keys(pairs(`(\w+)="([^"]*)"`, labels))), ", "))
		if served[name] != "" && !strings.Contains(text, row) {
			t.Errorf("the reference lacks %s", row)
		}
	}
	// The page on the status has the kinds of findings, and a test of package health checks that.
	withoutFindings := regexp.MustCompile(`(?m)^holdfast_finding.*`).ReplaceAllString(page, "")
	for value := range pairs(`(?:reason|kind)="(\w+)"()`, withoutFindings) {
		if !strings.Contains(text, "`"+value+"`") {
			t.Errorf("the reference lacks the label value %s", value)
		}
	}
}

func TestRulesAndDashboardUseOnlyMetricsThatExist(t *testing.T) {
	served := pairs(`(?m)^(\w+)([ {])`, fullScrape())
	for _, file := range []string{rules, dashboard} {
		for name := range pairs(`\b((holdfast|process|go)_\w+)`, read(t, file)) {
			if served[name] == "" {
				t.Errorf("%s uses %s", file, name)
			}
		}
	}
}

func TestEveryAlertIsTestedAndDocumented(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	tests := read(t, ruleTests)
	for _, rule := range strings.Split(read(t, rules), "- alert: ")[1:] {
		alert, _, _ := strings.Cut(rule, "\n")
		if !strings.Contains(tests, "- alertname: "+alert+"\n") {
			t.Errorf("%s lacks a test in which it fires", alert)
		}
		annotations := pairs(`(?m)^ +(summary|description): "(.+)"$`, rule)
		if len(annotations) != 2 {
			t.Errorf("%s lacks a summary or a description", alert)
		}
	}
	promtool(t, "", "test", "rules", ruleTests)
}

func TestPrometheusAcceptsTheManualsConfiguration(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	_, block, _ := strings.Cut(read(t, reference), "```yaml\n")
	block, _, _ = strings.Cut(block, "```")
	if !strings.Contains(block, "scrape_configs:") {
		t.Fatalf("the page's configuration is %q", block)
	}
	directory := t.TempDir()
	for name, content := range map[string]string{"prometheus.yml": block, "alerts.yml": read(t, rules)} {
		if err := os.WriteFile(filepath.Join(directory, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	promtool(t, "", "check", "config", filepath.Join(directory, "prometheus.yml"))
}

// promtool parses queries only as part of rules, so each query becomes a recording rule.
func TestDashboardQueriesParse(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var board struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal([]byte(read(t, dashboard)), &board); err != nil || len(board.Panels) == 0 {
		t.Fatal(err)
	}
	text := "groups:\n- name: dashboard\n  rules:\n"
	for i, panel := range board.Panels {
		for j, target := range panel.Targets {
			text += fmt.Sprintf("  - {record: panel%d_%d, expr: %q}\n", i, j, strings.ReplaceAll(target.Expr, "$__rate_interval", "1m"))
		}
	}
	file := filepath.Join(t.TempDir(), "rules.yml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "", "check", "rules", file)
}
