// Package sample has a test for each outcome.
package sample

import (
	"fmt"
	"strings"
	"testing"

	"holdfast/test/tier"
)

func TestPasses(t *testing.T) {
	t.Parallel()
	t.Log(strings.Repeat("chatter ", 2000))
	fmt.Println("a summary")
}

func TestFails(t *testing.T) {
	t.Parallel()
	t.Run("part", func(t *testing.T) { t.Error("the cause\n--- SKIP: TestOfAChild (0.00s)") })
}

func TestLong(t *testing.T)      { tier.Long(t) }
func TestForgotten(t *testing.T) { tier.Long(t) }

func TestLongWithAFlag(t *testing.T) {
	tier.Long(t)
	t.Skip("needs a flag")
}

func TestPartly(t *testing.T) {
	t.Run("part", func(t *testing.T) { t.Skip("needs a disk") })
}

func TestCrashes(t *testing.T) {
	t.Log("last words")
	go panic("the crash")
	select {}
}
