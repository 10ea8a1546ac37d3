package impact

import (
	"slices"
	"strings"

	"holdfast/internal/forecast"
	"holdfast/node/config"
)

// harmsToStreams takes allow_shrink as the operator's consent, but only to the edit that adds it.
// A definition that the cluster refuses changes nothing.
func (c *comparison) harmsToStreams() (harms []forecast.Harm) {
	add := func(kind forecast.Kind, entry forecast.Entry) {
		entry.Text = strings.ReplaceAll(entry.Text, "\n  ", "; ")
		entry.Amount = strings.ReplaceAll(entry.Amount, "\n  ", "; ")
		harms = append(harms, forecast.Harm{Kind: kind, Entry: entry})
	}
	for _, entry := range c.Streams.Hidden {
		if entry.Cause != forecast.Harmless {
			add(forecast.Loss, entry)
		}
	}
	for _, entry := range c.Streams.Removing {
		kind := forecast.Notice
		if c.hasUsedConsent(entry.Object) {
			kind = forecast.Loss
			entry.Amount += "; its allow_shrink covers only the earlier edit that added it"
		}
		add(kind, entry)
	}
	for _, entry := range c.Streams.Refused {
		add(forecast.Notice, entry)
	}
	return harms
}

// harmsToSubjects needs consent for a subject that is known to be in use. Its publishers may notice nothing, because an
// MQTT device gets its acknowledgement without a stream too.
func (c *comparison) harmsToSubjects() (harms []forecast.Harm) {
	// A definition waits until a majority has it. That must not stop other edits meanwhile.
	isEdited := c.next.Declared != c.applied.Declared
	for _, entry := range c.Streams.Unstored {
		kind := forecast.Loss
		if entry.Cause == forecast.Harmless || !isEdited {
			kind = forecast.Notice
		}
		harms = append(harms, forecast.Harm{Kind: kind, Entry: entry})
	}
	return harms
}

func (c *comparison) harmsOfSpelling() []forecast.Harm {
	return forecast.HarmsOfSpelling(slices.Concat(c.applied.Misspellings, c.Misspellings), c.next.Misspellings)
}

// shrinkableOf returns the digests of the definitions with allow_shrink, by their short titles. Several accounts may use one title.
func shrinkableOf(cfg *config.Config) map[string][]uint64 {
	digests := map[string][]uint64{}
	for _, d := range cfg.Definitions() {
		if d.AllowShrink {
			digests[d.ShortTitle()] = append(digests[d.ShortTitle()], d.Declaration().Digest)
		}
	}
	return digests
}

// hasUsedConsent reports whether a definition is edited, and its allow_shrink stems from an earlier edit. An unchanged
// definition may still wait for a majority, and that must not stop other edits.
func (c *comparison) hasUsedConsent(title string) bool {
	earlier := c.applied.Shrinkable[title]
	return len(earlier) > 0 && slices.ContainsFunc(c.next.Shrinkable[title], func(digest uint64) bool { return !slices.Contains(earlier, digest) })
}
