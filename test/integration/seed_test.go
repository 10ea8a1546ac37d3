package integration

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// seedVariable is the environment variable that decides a story's random
// choices. Processes are not repeatable; what is done to them is.
const seedVariable = "HOLDFAST_TEST_SEED"

// chosenSeed returns and logs the given seed. The default is 1, and a fresh seed under `make power`.
func chosenSeed(t *testing.T) uint64 {
	t.Helper()
	seed := uint64(1)
	if *powerFor > 0 {
		seed = rand.Uint64N(1 << 32)
	}
	if text := os.Getenv(seedVariable); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s=%s: want a number", seedVariable, text)
		}
	}
	t.Logf("%s=%d", seedVariable, seed)
	return seed
}
