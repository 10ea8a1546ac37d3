package cli

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/health"
	"holdfast/internal/sites/silentsite"
	"holdfast/node/status/events"
	"holdfast/node/status/nodestatus"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// copyWarningsOf returns the kinds and the texts of a member's warnings about sites and sources.
func copyWarningsOf(status *nodestatus.Status) string {
	var texts []string
	for _, p := range status.Problems {
		if p.Kind == health.SilentSite || p.Kind == health.Source {
			text, _, _ := strings.Cut(p.Text, ",")
			texts = append(texts, p.Kind+": "+text)
		}
	}
	return strings.Join(texts, "; ")
}

// copyWarnings returns those of each running member of a hub.
func (s *secureSite) copyWarnings() (all []string) {
	for _, n := range s.nodes {
		all = append(all, copyWarningsOf(n.Status()))
	}
	return all
}

// The test takes over three minutes. South only receives, and east never connects.
func TestAHubNamesItsSilentSites(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	hub := newHub(t, 3)
	expect(t, "invite south --receive COMMANDS --dir "+hub.dir, 0)
	expect(t, "invite east --dir "+hub.dir, 0)
	hub.start("ALL", "COMMANDS/to-south")
	north, south := newSecureSite(t, 1, "--hub", hub.invitation("north")), newSecureSite(t, 1, "--hub", hub.invitation("south"))
	north.start()
	south.start()
	wait.Until(t, generous, "both sites report", func() bool { return strings.Count(outputOf(fleetLine(hub.dir))(), "never reported") == 1 })
	awaitWarnings := func(want string) {
		t.Helper()
		wait.For(t, silentsite.After+generous, "the warnings", func() error {
			if got := hub.copyWarnings(); slices.ContainsFunc(got, func(texts string) bool { return texts != want }) {
				return fmt.Errorf("the members warn %q, want %q", got, want)
			}
			return nil
		})
	}
	// eventsOfSites returns the beginning and the site of each such event that the second member has recorded.
	eventsOfSites := func() string {
		var list events.List
		if err := json.Unmarshal([]byte(outputOf("events --json -c "+hub.config(2))()), &list); err != nil {
			return err.Error()
		}
		var found []string
		for _, e := range list.Events {
			if e.Kind == health.SilentSite && (e.Member == "n2" || slices.Contains(e.Also, "n2")) {
				found = append(found, strings.Fields(e.Text)[0]+" "+e.Subject)
			}
		}
		slices.Sort(found)
		return fmt.Sprint(found)
	}

	north.nodes[0].Kill()
	south.nodes[0].Kill()
	const both = "silent_site: site north is silent; silent_site: site south is silent"
	// The restart of a member is no outage of the hub. So the member does not wait again, and warns as soon as it serves.
	hub.nodes[2].Shutdown()
	wait.Until(t, silentsite.After+generous, "the others warn", func() bool { return copyWarningsOf(hub.nodes[0].Status()) == both })
	hub.nodes[2] = inprocess.StartFile(t, hub.config(3))
	wait.Until(t, generous, "the member serves", func() bool { return hub.nodes[2].Status().Serving })
	equal(t, "its warnings", copyWarningsOf(hub.nodes[2].Status()), both)
	awaitWarnings(both)
	awaitText(t, eventsOfSites, "[site north site south]")

	for _, n := range hub.nodes {
		n.Shutdown()
	}
	hub.nodes = nil
	hub.start()
	wait.Until(t, silentsite.After/2, "the warnings are back", func() bool { return hub.copyWarnings()[1] == both })
	north.restart()
	awaitWarnings("silent_site: site south is silent")
	awaitText(t, eventsOfSites, "[ended, north site north site south]")
}
