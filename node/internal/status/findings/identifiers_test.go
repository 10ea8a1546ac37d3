package findings

import (
	"strings"
	"testing"
)

func TestTheRemedyForIgnoredMessagesUpgradesOlderMembersFirst(t *testing.T) {
	m := IgnoredMessage{NeedsKey: true}
	if remedy := m.remedy([]string{"n1", "n3"}); !strings.HasPrefix(remedy, "install this release on n1, n3; then set copy_per_identifier") {
		t.Errorf("beside older members, the remedy is %q", remedy)
	}
	if remedy := m.remedy(nil); !strings.HasPrefix(remedy, "set copy_per_identifier") {
		t.Errorf("without older members, the remedy is %q", remedy)
	}
}
