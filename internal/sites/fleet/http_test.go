package fleet

import (
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"unicode"

	"holdfast/internal/sites/sitereport"
	"holdfast/test/tier"
)

const (
	root      = "../../../"
	rules     = root + "contrib/prometheus/fleet_alerts.yml"
	ruleTests = root + "contrib/prometheus/fleet_alerts_test.yml"
)

func scrape(table *Table) string {
	response := httptest.NewRecorder()
	Handler(func() *View { return table.View(at(20)) }).ServeHTTP(response, httptest.NewRequest("GET", "/metrics", nil))
	return response.Body.String()
}

func read(t *testing.T, file string) string {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestTextsOfASiteReachNeitherTheTerminalAsCodesNorTheMetrics(t *testing.T) {
	const hostile = `EVIL\u001b[2J\n\t\"} 1\u202e\u009b`
	table := NewTable(0)
	table.Take("s.n1", fmt.Appendf(nil, `{"members":[{"name":"%s","state":"%[1]s","version":"%[1]s"}],"waiting":"%[1]s","alarms":["%[1]s"]}`, hostile), at(0))
	text := table.View(at(0)).String()
	if strings.Count(text, "EVIL") != 4 || strings.Count(text, "\n") != 8 || strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !unicode.IsPrint(r) }) {
		t.Errorf("%q", text)
	}
	if page := scrape(table); strings.Contains(page, "EVIL") || !strings.Contains(page, `holdfast_fleet_site_health{health="down",site="s"} 1`) {
		t.Error(page)
	}
}

func TestASiteShowsTheLargestLagOfItsArchives(t *testing.T) {
	table := NewTable(0)
	for member, lag := range map[string]int64{"n1": 3, "n2": 90, "n3": 0} {
		table.Take("s."+member, report(func(r *sitereport.Report) { r.Store, r.ArchiveLagSeconds = member, &lag }), at(0))
	}
	if text := table.View(at(0)).String(); !strings.Contains(text, "archive lag 90 s") {
		t.Error(text)
	}
}

func TestASilentSiteHasNoFigures(t *testing.T) {
	table := NewTable(0)
	table.Take("s.n1", report(func(r *sitereport.Report) { r.NoSpace = true }), at(-100))
	got := regexp.MustCompile(`(?m)^.*site="s".*$`).FindAllString(scrape(table), -1)
	if want := `[holdfast_fleet_site_health{health="silent",site="s"} 1 holdfast_fleet_site_report_age_seconds{site="s"} 120]`; fmt.Sprint(got) != want {
		t.Error(got)
	}
}

func TestMetricsAndAlertsAreDocumentedAndPassPromtool(t *testing.T) {
	tier.Long(t)
	table := NewTable(1)
	for i, trouble := range troubles {
		table.Take(fmt.Sprint("t", i, ".n1"), report(trouble.change), at(0))
	}
	table.Take("archived.n1", report(func(r *sitereport.Report) { r.ArchiveLagSeconds = new(int64(3)) }), at(0))
	page, manual := scrape(table), read(t, root+"docs/operate/fleet.md")
	for _, match := range regexp.MustCompile(`(?:# TYPE |kind="|- alert: )(\w+)`).FindAllStringSubmatch(page+read(t, rules), -1) {
		if !regexp.MustCompile("`" + match[1] + "[`{]").MatchString(manual) {
			t.Errorf("the manual lacks %s", match[1])
		}
		if strings.HasPrefix(match[0], "- alert") && !strings.Contains(read(t, ruleTests), "- alertname: "+match[1]+"\n") {
			t.Errorf("%s lacks a test in which it fires", match[1])
		}
	}
	for _, name := range regexp.MustCompile(`holdfast_\w+`).FindAllString(manual+read(t, rules), -1) {
		if !strings.Contains(page, "# TYPE "+name+" ") {
			t.Errorf("%s does not exist", name)
		}
	}
	program := tier.Program(t, "promtool", root+".tools/prometheus/promtool")
	for _, command := range []*exec.Cmd{exec.Command(program, "check", "metrics"), exec.Command(program, "test", "rules", ruleTests)} {
		command.Stdin = strings.NewReader(page)
		if out, err := command.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}
