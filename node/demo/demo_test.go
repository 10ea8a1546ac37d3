package demo

import (
	"net/netip"
	"os"
	"testing"

	"holdfast/test/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.RunTests(m)) }

// TestDemo tells the whole story.
func TestDemo(t *testing.T) {
	if err := Run(t.Output()); err != nil {
		t.Fatal(err)
	}
}

func TestTheKernelGivesNoPortOfTheDemoToAnotherSocket(t *testing.T) {
	const firstEphemeral = 32768
	addresses, err := freeAddresses(3 * members)
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range addresses {
		if netip.MustParseAddrPort(address).Port() >= firstEphemeral {
			t.Errorf("%s is an ephemeral port", address)
		}
	}
}
