package node

import (
	"slices"

	"holdfast/internal/forecast"
	"holdfast/node/config"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/serving/definition"
)

// CheckSpelling is the part of [Compare] about the other protocol's wildcards, for a node that does not run. Its store shows
// which subjects are new. A store has no rights, so these count as new only if it is empty. It is for the program's own commands.
func CheckSpelling(cfg *config.Config) HarmError {
	found, _ := natsembed.Misspellings(cfg) // Check reports the error
	if len(found) == 0 {
		return nil
	}
	state, err := storedState(cfg)
	switch {
	case err != nil: // CheckStore notes that it has compared nothing
		return nil
	case state == nil:
		return forecast.HarmsOfSpelling(nil, found)
	}
	found = slices.DeleteFunc(found, func(m forecast.Misspelling) bool { return m.Stream == "" })
	return forecast.HarmsOfSpelling(definition.StoredMisspellings(state, found), found)
}
