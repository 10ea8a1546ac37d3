package wal

import (
	"flag"
	"os"
	"testing"

	"holdfast/test/ramdisk"
)

// TestMain lets this program run as the child of a test that needs a process of
// its own (failures_test.go, power_test.go).
func TestMain(m *testing.M) {
	if name := os.Getenv(childVariable); name != "" {
		os.Exit(runChild(name, os.Getenv(childFolder)))
	}
	if arguments := os.Getenv(powerVariable); arguments != "" {
		os.Exit(runPowerChild(arguments, os.Getenv(childFolder)))
	}
	flag.Parse()
	if testing.Short() { // the long tier runs all tests again, on a disk
		ramdisk.Use()
	}
	os.Exit(m.Run())
}
