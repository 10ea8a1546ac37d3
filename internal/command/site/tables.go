package site

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"
)

// tableOf returns the lines of a TOML table for a struct of package config, without the keys that are not set. Lists
// of structs become inline tables, so that deleting one block removes all of it.
func tableOf(value any) (text string) {
	for _, line := range assignments(reflect.ValueOf(value)) {
		text += line + "\n"
	}
	return text
}

func assignments(table reflect.Value) (lines []string) {
	for field, value := range table.Fields() {
		empty := value.IsZero() || (value.Kind() == reflect.Slice && value.Len() == 0)
		if !empty {
			lines = append(lines, field.Tag.Get("toml")+" = "+literal(value))
		}
	}
	return lines
}

func literal(value reflect.Value) string {
	if duration, ok := value.Interface().(time.Duration); ok {
		return `"` + duration.String() + `"`
	}
	switch value.Kind() {
	case reflect.Struct:
		return "{ " + strings.Join(assignments(value), ", ") + " }"
	case reflect.Slice:
		var elements []string
		for _, element := range value.Seq2() {
			elements = append(elements, literal(element))
		}
		return "[" + strings.Join(elements, ", ") + "]"
	case reflect.String:
		if text := value.String(); strings.HasPrefix(text, "-----BEGIN") && !strings.Contains(text, "'") {
			return "'''\n" + text + "'''"
		}
		return plainJSON(value.String()) // TOML has the escapes of JSON
	}
	return fmt.Sprint(value)
}

// plainJSON returns a value on one line, with the > of subjects as it is.
func plainJSON(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // the values of this package always encode
	return strings.TrimSpace(text.String())
}
