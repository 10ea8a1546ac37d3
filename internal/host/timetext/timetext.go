// Package timetext reads the times that people type. It takes every form that Holdfast prints.
package timetext

import (
	"errors"
	"regexp"
	"strings"
	"time"
)

// form has the date, the time and the zone. A name after an offset is how Go prints a time.
var form = regexp.MustCompile(`^(\d{4})-?(\d\d)-?(\d\d)(?:T| +)(\d\d):?(\d\d)(?::?(\d\d)([.,]\d+)?)? *(?:Z|UTC|GMT|([+-]\d\d)(?::?(\d\d))?(?: [A-Z]+)?)$`)

// Parse reads a date with a time and a zone. It needs the zone, because that of the operator and that of the site may
// differ. The seconds are optional.
func Parse(text string) (time.Time, error) {
	m := form.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(text)))
	if m == nil {
		return time.Time{}, errors.New("not a date with a time and a zone")
	}
	zone := "Z"
	if m[8] != "" {
		zone = m[8] + ":" + (m[9] + "00")[:2]
	}
	return time.Parse(time.RFC3339Nano, m[1]+"-"+m[2]+"-"+m[3]+"T"+m[4]+":"+m[5]+":"+(m[6] + "00")[:2]+m[7]+zone)
}
