package cli

import (
	"fmt"
	"slices"
	"testing"

	"holdfast/node/config"
)

func TestUserAddTakesRightsAsTopics(t *testing.T) {
	file := writeFile(t, "holdfast.toml", fmt.Sprintf("store = %q\n", t.TempDir()))
	add := "user add -c " + file
	expect(t, add+" a --publish orders/#", exitUsage, "--publish-topics 'orders/#'")
	expect(t, add+" a --subscribe-topics a/#/b", exitUsage, "--subscribe-topics 'a/#/b'")
	expect(t, add+" a --subscribe-topics $share/g/a", exitUsage, "leave out $share")
	expect(t, add+" a --publish orders --publish-topics orders/#,/v1.2 --subscribe-topics cmd/+/set", 0)
	cfg := sure(config.Load(file, config.Overrides{}))
	u := cfg.Users[0]
	equal(t, "the rights", fmt.Sprint(slices.Sorted(slices.Values(u.Publish)), u.Subscribe), "[/.v1//2 orders orders.>] [cmd.*.set]")
	equal(t, "the notes", fmt.Sprint(cfg.Notes()), "[]")

	expect(t, add+" b --publish door/front", 0, "covers no MQTT topic")
	expect(t, "check -c "+file, 0, `write "door.front"`)
}

func TestUserAddNamesTheFlagsThatALeadingWildcardNeeds(t *testing.T) {
	add := "user add -c " + writeFile(t, "holdfast.toml", fmt.Sprintf("store = %q\n", t.TempDir()))
	expect(t, add+" a --subscribe-topics #", exitUsage, "--subscribe-topics '#'", "--read '*'")
	expect(t, add+" a --subscribe-topics # --read *", 0)
	expect(t, add+" b --publish-topics #", 0)
	both := add + " c --subscribe-topics +/state --publish-topics #"
	expect(t, both, exitUsage, "--read '*' --consume '*/*' --write-buckets '*'")
	expect(t, both+" --read * --consume */* --write-buckets *", 0)
}
