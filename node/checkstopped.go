package node

import (
	"slices"

	"holdfast/internal/forecast"
	"holdfast/node/config"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/machine"
	"holdfast/node/serving/definition"
)

// CompareWithStore is the part of [Compare] for which the store stands in while the node does not run. It finds the other
// protocol's wildcards, and definitions that remove messages. It is for the program's own commands.
func CompareWithStore(cfg *config.Config) HarmError {
	found, _ := natsembed.Misspellings(cfg) // Check reports the error
	allowsShrink := slices.ContainsFunc(cfg.Definitions(), func(d definition.Written) bool { return d.AllowShrink })
	if len(found) == 0 && !allowsShrink {
		return nil
	}
	state, err := storedState(cfg)
	switch {
	case err != nil: // CheckStore notes that it has compared nothing
		return nil
	case state == nil:
		return forecast.HarmsOfSpelling(nil, found)
	}
	// A store does not show which rights and which filters of bridges are new.
	found = slices.DeleteFunc(found, func(m forecast.Misspelling) bool { return m.Stream == "" })
	return append(forecast.HarmsOfSpelling(definition.StoredMisspellings(state, found), found), harmsOfShrinking(cfg, state)...)
}

// harmsOfShrinking takes no allow_shrink as consent, because a store does not show which edit has added it.
func harmsOfShrinking(cfg *config.Config, state *machine.Machine) (harms []forecast.Harm) {
	report, _ := predictOnStore(cfg, state) // CheckStore notes the error
	for _, entry := range report.Removing {
		entry.Amount += "; only a running node knows whether its allow_shrink is meant for this edit"
		harms = append(harms, forecast.Harm{Kind: forecast.Loss, Entry: entry})
	}
	return harms
}
