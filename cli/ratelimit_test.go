package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/wait"
)

func TestTheRunbookLeadsFromASlowSiteToASlowedDevice(t *testing.T) {
	t.Parallel()
	recipe := func(language, part string) string {
		blocks := recipes("runbook.md", language)
		return blocks[slices.IndexFunc(blocks, func(block string) bool { return strings.Contains(block, part) })]
	}
	command := strings.Fields(strings.TrimPrefix(recipe("sh", "holdfast clients"), "sudo holdfast"))
	s := startDeviceSite(t)
	awaitRow := func(pattern string) {
		t.Helper()
		wait.Until(t, servers.Timeout, "a row with "+pattern, func() bool { return regexp.MustCompile(pattern).MatchString(s.run(0, command)) })
	}
	apply := func(tables string) {
		s.Description.Tables = tables
		s.cluster.Configure()
		for _, n := range s.cluster {
			expect(t, "check -c "+n.File, 0)
			expect(t, "reload -c "+n.File, 0)
		}
	}
	s.connect("plant", mqttclient.Options{ID: "door"}).Publishes(1, "plant/door", "open")
	pump, failure := s.connect("sensor", mqttclient.Options{ID: "pump-7"}), make(chan error, 1)
	go func() {
		var err error
		for err == nil && t.Context().Err() == nil {
			_ = pump.Publish(mqttclient.Message(0, "plant/level", "1")) // the next one fails too
			err = pump.Publish(mqttclient.Message(1, "plant/state", "on"))
		}
		failure <- err
	}()

	awaitRow(`^NAME .* LAST MESSAGE\npump-7 `)
	apply(recipe("toml", "[[rate_limit]]"))
	awaitRow(`LIMIT +SLOWED +DROPPED\npump-7 .* 10/s +[1-9]\d* +[1-9]\d*\n`)
	awaitRow(`\ndoor .* - +0 +0\n`)
	for _, metric := range []string{"slowed", "dropped"} {
		if !regexp.MustCompile(`holdfast_rate_limit_` + metric + `_total\{protocol="mqtt"\} [1-9]`).MatchString(page(s.Node, "/metrics")) {
			t.Errorf("the metrics count no %s message", metric)
		}
	}
	program := s.program(s.Node, "plant", "pump-7")
	for range 15 {
		if err := program.Publish("plant.level", nil); err != nil {
			t.Fatal(err)
		}
	}
	awaitRow(`\npump-7 +nats .* 10/s +[1-9]\d* +0\n`)
	apply("")
	awaitRow(`\npump-7 .* - +[1-9]\d* +[1-9]\d*\n`)
	select {
	case err := <-failure:
		t.Errorf("the slowed device has failed: %v", err)
	default:
	}
}
