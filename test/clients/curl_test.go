package clients

import (
	"strings"
	"testing"

	"holdfast/test/tier"
)

// The comments in the manual's examples are their output.
func TestCurlWorksAsTheManualSays(t *testing.T) {
	tier.Long(t)
	curl := tier.Program(t, "curl")
	tier.Program(t, "jq")
	s := secureSite()
	api := s.consoleURL() + "/v1"
	examples := codeBlocks(t, "http.md", "curl -s")
	if len(examples) != 4 {
		t.Fatalf("http.md has %d examples, want 4", len(examples))
	}
	whoAmI := func(t *testing.T, l login) *program {
		return start(t, l.variables(), curl, "-sS", "--fail", "-u", l.user+":"+l.password, api+"/user")
	}
	want := refusals{wrongPassword: "error: 401", unknownAuthority: `curl: \(60\)`}
	s.checkLogins(t, "app", want, whoAmI, func(t *testing.T, l login) {
		s.createOrders(t)
		s.createSettings(t)
		for _, example := range examples {
			var want string
			for line := range strings.Lines(example) {
				output, isComment := strings.CutPrefix(line, "# ")
				if isComment {
					want += output
				}
			}
			got := start(t, append(l.variables(), "API="+api), "sh", "-ec", "cd "+t.TempDir()+"\n"+example).succeeds()
			if got != want {
				t.Errorf("%s\nprints\n%s", example, got)
			}
		}
	})
}
