package simulation

import (
	"testing"

	"holdfast/test/tier"
)

func TestABridgeOutlivesFaults(t *testing.T) {
	t.Parallel()
	seen := runDevices(t, 101, 103, false)
	for _, what := range []string{"cloud refused a message", "line to the cloud hung"} {
		if seen[what] == 0 {
			t.Errorf("no %s", what)
		}
	}
}

func TestABridgeOutlivesFaultsOfFurtherSeeds(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	runDevices(t, 104, 120, false)
}
