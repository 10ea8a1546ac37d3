package config

import (
	"fmt"
	"strconv"
	"time"

	"holdfast/internal/units"
	"holdfast/node/serving/definition"
)

const day = 24 * time.Hour

// fewestNanoseconds tells a duration of the JetStream API from a number that lacks its unit. It is 100 ms, or
// more than three years in seconds.
const fewestNanoseconds = 100_000_000

// ParseDuration reads a duration as a file has it, such as "14d".
func ParseDuration(text string) (time.Duration, error) { return parseDuration(text) }

// parseDuration reads every duration of a file. An error has the value and the remedy, and follows "KEY = ".
func parseDuration(value any) (time.Duration, error) {
	text := trimBlanks(fmt.Sprint(value))
	duration, err := units.ParseDuration(text)
	if err == nil {
		return duration, nil
	}
	const longest = 290 * 365 * day
	number, err := strconv.ParseFloat(text, 64)
	switch {
	case err == nil && number > 0 && number < fewestNanoseconds:
		return 0, fmt.Errorf(`%s: a duration needs a unit; write "%ss", "%[2]sm", "%[2]sh" or "%[2]sd"`, shown(value), text)
	case err == nil && number > 0 && number <= float64(longest):
		return 0, fmt.Errorf("%s: a duration needs a unit; if these are nanoseconds, as in the JetStream API, write %q",
			shown(value), definition.FormatDuration(time.Duration(number)))
	}
	return 0, fmt.Errorf(`%s: must be a duration such as "45s", "1h30m" or "30d", of at most 290 years`, shown(value))
}
