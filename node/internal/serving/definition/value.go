package definition

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/nats-io/nats-server/v2/server"
)

// Keys returns the API's name for each field of a struct, or "" for a field without one.
func Keys(of reflect.Type) []string {
	keys := make([]string, of.NumField())
	for i := range keys {
		if key, _, _ := strings.Cut(of.Field(i).Tag.Get("json"), ","); key != "-" {
			keys[i] = key
		}
	}
	return keys
}

// IsSize reports whether a key has a number of bytes.
func IsSize(key string) bool {
	return key == "max_bytes" || key == "max_msg_size" || key == "max_value_size"
}

// InDomain returns the way to a stream in a JetStream domain, or nil if no domain can have that name.
func InDomain(domain string) *server.ExternalStream {
	if strings.Contains(domain, ".") || !server.IsValidPublishSubject(domain) {
		return nil
	}
	return &server.ExternalStream{ApiPrefix: "$JS." + domain + ".API"}
}

// domainOf undoes InDomain. It returns "" for any other way.
func domainOf(external *server.ExternalStream) string {
	domain := strings.TrimSuffix(strings.TrimPrefix(external.ApiPrefix, "$JS."), ".API")
	if way := InDomain(domain); way == nil || *way != *external {
		return ""
	}
	return domain
}

// literal returns the value of a key as TOML, on one line.
func literal(key string, v reflect.Value) string {
	if v.Kind() == reflect.Pointer {
		if v.IsNil() {
			return "{}"
		}
		v = v.Elem()
	}
	switch value := v.Interface().(type) {
	case string:
		return quote(value)
	case time.Duration:
		return quote(FormatDuration(value))
	case map[string]string:
		return metadataLiteral(value)
	case json.Marshaler: // a policy or a time
		text, _ := value.MarshalJSON() // the machine stores no value without a name
		return string(text)
	}
	switch {
	case v.Kind() == reflect.Struct:
		return inlineTable(assignments(v))
	case v.Kind() == reflect.Slice:
		elements := make([]string, v.Len())
		for i := range elements {
			elements[i] = literal(key, v.Index(i))
		}
		return "[" + strings.Join(elements, ", ") + "]"
	case IsSize(key):
		return sizeLiteral(v.Int())
	case v.CanUint() && v.Uint() > math.MaxInt64: // beyond the integers of TOML
		return quote(fmt.Sprint(v))
	}
	return fmt.Sprint(v)
}

// assignments returns "key = value" for each field of a struct that is set.
func assignments(v reflect.Value) (lines []string) {
	for i, key := range Keys(v.Type()) {
		if key == "" || v.Field(i).IsZero() {
			continue
		}
		if external, ok := v.Field(i).Interface().(*server.ExternalStream); ok && domainOf(external) != "" {
			lines = append(lines, "domain = "+quote(domainOf(external)))
		} else {
			lines = append(lines, key+" = "+literal(key, v.Field(i)))
		}
	}
	return lines
}

// metadataLiteral leaves out the keys that the server sets.
func metadataLiteral(metadata map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		if key != server.JSRequiredLevelMetadataKey && key != server.JSServerVersionMetadataKey && key != server.JSServerLevelMetadataKey {
			pairs = append(pairs, quote(key)+" = "+quote(metadata[key]))
		}
	}
	return inlineTable(pairs)
}

func inlineTable(pairs []string) string {
	if len(pairs) == 0 {
		return "{}"
	}
	return "{ " + strings.Join(pairs, ", ") + " }"
}

// quote returns a TOML string. TOML lacks several of Go's escapes.
func quote(text string) string {
	quoted := []byte{'"'}
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			quoted = append(quoted, '\\', byte(r))
		case unicode.IsPrint(r) && r != unicode.ReplacementChar:
			quoted = append(quoted, string(r)...)
		case r <= math.MaxUint16:
			quoted = fmt.Appendf(quoted, `\u%04X`, r)
		default:
			quoted = fmt.Appendf(quoted, `\U%08X`, r)
		}
	}
	return string(append(quoted, '"'))
}

// FormatDuration returns a duration as a file has it, without the quotes.
func FormatDuration(d time.Duration) string {
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute} {
		if d > 0 && d%unit == 0 {
			return fmt.Sprintf("%d%c", int64(d/unit), "dhm"[i])
		}
	}
	return d.String()
}

func sizeLiteral(bytes int64) string {
	for i, unit := range []int64{1 << 40, 1 << 30, 1 << 20, 1 << 10} {
		if bytes > 0 && bytes%unit == 0 {
			return fmt.Sprintf(`"%d%ciB"`, bytes/unit, "TGMK"[i])
		}
	}
	return fmt.Sprint(bytes)
}
