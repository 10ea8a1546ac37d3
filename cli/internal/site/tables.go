package site

import (
	"encoding/json"
	"reflect"
	"strings"
	"time"

	"holdfast/internal/tomltext"
)

// tableOf returns the lines of a TOML table for a struct of package config, without the keys that are not set.
func tableOf(value any) string {
	style := tomltext.Style{Tag: "toml", Spell: spell, Rename: withoutEmptyLists}
	return strings.Join(style.Assignments(value), "\n") + "\n"
}

func withoutEmptyLists(key string, value any) (string, any) {
	if list := reflect.ValueOf(value); list.Kind() == reflect.Slice && list.Len() == 0 {
		return "", nil
	}
	return key, value
}

func spell(_ string, value any) string {
	switch value := value.(type) {
	case time.Duration:
		return plainJSON(value.String())
	case string:
		if strings.HasPrefix(value, "-----BEGIN") && !strings.Contains(value, "'") {
			return "'''\n" + value + "'''"
		}
		return plainJSON(value) // TOML has the escapes of JSON
	}
	return ""
}

// plainJSON returns a value on one line, with the > of subjects as it is.
func plainJSON(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // the values of this package always encode
	return strings.TrimSpace(text.String())
}
