package demo

import (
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
