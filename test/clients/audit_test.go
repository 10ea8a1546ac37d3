package clients

import (
	"encoding/csv"
	"os"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

func TestAnAuditorGetsThreeAnswersAsTheManualSays(t *testing.T) {
	tier.Long(t)
	tier.Program(t, "mosquitto_pub")
	tier.Program(t, "curl")
	tier.Program(t, "python3")
	t.Parallel()
	const page = "audit.md"
	s := newDeviceSite(t, func(s *deviceSite) {
		stream := strings.Replace(recipe(t, page, "[[stream]]"), `"5m"`, `"1s"`, 1)
		must(t, os.WriteFile(s.path("site.toml"), []byte(read(t, s.path("site.toml"))+"\n"+stream), 0o600))
		s.run(t, `holdfast user add freezer7 freezer8 --publish-topics 'readings/%u/#'`)
		s.run(t, recipe(t, page, "user add"))
	})
	// send returns a time after the reading.
	send := func(user, reading string) string {
		s.run(t, s.client("mosquitto_pub", user, "-V 5 -q 1 -D publish user-property Holdfast-Sender boss -t readings/"+user+"/air -m "+reading))
		return time.Now().UTC().Format(time.RFC3339Nano)
	}
	since := send("freezer7", "-19.5")
	send("freezer7", "-18.5")
	send("freezer7", "'a\nb,c,freezer8,d'")
	send("freezer8", "-4")
	until := send("freezer7", "-17.5")
	send("freezer7", "-16.5")
	here := strings.NewReplacer("10.0.0.1:8443", s.console, "2027-01-05T02:00:00Z", since, "2027-01-05T04:00:00Z", until)
	ask := func(text string) string { return here.Replace(recipe(t, page, "export API") + recipe(t, page, text)) }

	s.run(t, ask("format=csv"))
	rows, err := csv.NewReader(strings.NewReader(read(t, s.path("freezer7.csv")))).ReadAll()
	must(t, err)
	var readings []string
	for _, row := range rows {
		readings = append(readings, row[len(row)-1])
	}
	if got := strings.Join(readings, " "); got != "payload -18.5 a\nb,c,freezer8,d -17.5" {
		t.Errorf("the spreadsheet has %q", rows)
	}
	if senders := strings.TrimSpace(s.run(t, ask("Counter"))); senders != "3 freezer7" {
		t.Errorf("the senders are %q", senders)
	}
	wait.Until(t, servers.Timeout, "both sensors are silent", func() bool {
		out := s.run(t, "set +e; "+ask("/silent")+"true")
		return strings.Contains(out, `"count":2`) && strings.Contains(out, `SILENT: subject "readings.freezer8.air"`)
	})
}
