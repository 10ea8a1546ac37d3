// Package readings turns stored messages into a spreadsheet (sheet.go) or a plot (plot.go, rhythm.go). It takes one row at a time,
// and its memory does not grow with their number. The caller selects the rows.
package readings

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/header"
)

// Row is a stored message.
type Row struct {
	Seq     uint64
	Arrival time.Time // in this stream
	Subject string
	Header  []byte // with no sender and no time for which nobody vouches
	Payload []byte
}

// Time is the earlier of the arrival and the time at which the first site stored the message. So a hub has the same
// times as its sites after an outage, and a site's clock cannot put a row into the future.
func (r *Row) Time() time.Time {
	if millis, found := header.ClaimedTime(r.Header); found && millis <= r.Arrival.UnixMilli() {
		return time.UnixMilli(millis).UTC()
	}
	return r.Arrival
}

// MaxFields bounds the fields of one request.
const MaxFields = 64

// Fields name values in a JSON payload. A dot leads into an object or an array, as in sensor.values.0.
// Without any field, the whole payload is the only value.
type Fields []string

// ParseFields reads names with commas between them.
func ParseFields(text string) (Fields, error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	if strings.Count(text, ",") >= MaxFields {
		return nil, fmt.Errorf("fields has more than %d names; choose fewer, or leave it out to get the whole payload", MaxFields)
	}
	var fields Fields
	for name := range strings.SplitSeq(text, ",") {
		name = strings.TrimSpace(name)
		if name == "" {
			return nil, fmt.Errorf("fields is %.200q, which has an empty name; write it like temperature,battery.volts", text)
		}
		fields = append(fields, name)
	}
	return fields, nil
}

// values returns the text of each field. It is empty if the payload lacks the field, or has null there.
func (f Fields) values(payload []byte) []string {
	payload = bytes.TrimPrefix(payload, []byte(byteOrderMark))
	if len(f) == 0 {
		return []string{string(payload)}
	}
	texts, members := make([]string, len(f)), membersOf(payload)
	for i, path := range f {
		value := find(members, path)
		if json.Unmarshal(value, &texts[i]) != nil { // it is no string
			texts[i] = string(value)
		}
	}
	return texts
}

// membersOf returns the members of an object by their names, or those of an array by their positions.
func membersOf(value []byte) (members map[string]json.RawMessage) {
	if json.Unmarshal(value, &members) == nil {
		return members
	}
	var elements []json.RawMessage
	if json.Unmarshal(value, &elements) != nil {
		return nil
	}
	members = make(map[string]json.RawMessage, len(elements))
	for i, element := range elements {
		members[strconv.Itoa(i)] = element
	}
	return members
}

// find follows a path. The last name in it may have dots of its own, like pm2.5.
func find(members map[string]json.RawMessage, path string) json.RawMessage {
	if value, found := members[path]; found || members == nil {
		return value
	}
	first, rest, isNested := strings.Cut(path, ".")
	if !isNested {
		return nil
	}
	return find(membersOf(members[first]), rest)
}

var decimalNumber = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$`)

// asNumber reports whether a value is a decimal number, and returns it without the white space that devices add.
func asNumber(value string) (number string, isNumber bool) {
	number = strings.TrimSpace(value)
	return number, decimalNumber.MatchString(number)
}
