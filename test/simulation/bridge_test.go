package simulation

import (
	"fmt"
	"testing"

	"holdfast/test/tier"
)

func TestABridgeOutlivesFaults(t *testing.T) {
	t.Parallel()
	seen := runDevices(t, 101, 107, false)
	wanted := []string{
		"line to the cloud hung", "cloud forgot its filters and values", "site removed the cloud's setting",
		"cloud gave a command again after a cut during a fetch",
	}
	for _, v := range cloudRefusals {
		wanted = append(wanted, fmt.Sprintf("refusal %+v", v))
	}
	for _, what := range wanted {
		if seen[what] == 0 {
			t.Errorf("no %s", what)
		}
	}
}

func TestABridgeOutlivesFaultsOfFurtherSeeds(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	runDevices(t, 108, 120, false)
}
