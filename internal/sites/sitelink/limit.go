package sitelink

import (
	"fmt"
	"strconv"

	"holdfast/internal/sites/sitereport"
)

const (
	// LimitedKey is in the metadata of the stream of reports. Its value has the streams that collect from a site with a
	// daily limit, with spaces between them.
	LimitedKey = "holdfast.limited"
	// AtLimit ends the error of a source in the info of such a stream, while its site waits.
	AtLimit = "has reached its max_bytes_per_day"
)

// LimitKey returns the key under which the metadata of each collecting stream has a site's bytes a day.
func LimitKey(site string) string { return "holdfast.daily." + site }

// DailyLimit reads the value of a LimitKey. It returns 0 for no limit.
func DailyLimit(metadata map[string]string, site string) int64 {
	bytes, _ := strconv.ParseUint(metadata[LimitKey(site)], 10, 63) // 0 if it is missing or malformed
	return int64(bytes)
}

// DescribeLimit returns the sentence with which the hub and the fleet show a site that waits.
func DescribeLimit(site string, limit int64) string {
	return fmt.Sprintf("site %s %s of %s, so its further messages wait at the site", site, AtLimit, sitereport.FormatBytes(limit))
}
