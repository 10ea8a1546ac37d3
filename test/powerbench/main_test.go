package main

import (
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/test/internal/benchmark"
	"holdfast/test/testdisk"
	"holdfast/test/tier"
)

func TestTheTableShowsALossOnlyForAServerThatSavesLater(t *testing.T) {
	tier.Long(t)
	mosquitto, err := filepath.Abs(tier.Program(t, "mosquitto", "../../.tools/mosquitto/usr/sbin/mosquitto"))
	if err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	o := options{cuts: 1, messages: 20, mosquitto: mosquitto, only: regexp.MustCompile("Holdfast|persistence")}
	err = benchmark.Run(t.Context(), func(s *benchmark.Scope) { run(s, o, &table) })
	if errors.Is(err, testdisk.ErrNoMount) {
		t.Skipf("NOT TESTED on this machine: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []string{`Holdfast \|.* 0 of 1 `, `Holdfast, MQTT \|.* 0 of 1 `, `persistence true.* 1 of 1 `} {
		if !regexp.MustCompile(row).MatchString(table.String()) {
			t.Errorf("no row matches %q:\n%s", row, table.String())
		}
	}
}
