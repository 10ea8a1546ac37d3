// Package tomltext writes structs as TOML. Inner tables are inline, so that deleting one block removes all of it.
package tomltext

import (
	"fmt"
	"reflect"
	"strings"
)

// Style is the spelling of one kind of file.
type Style struct {
	Tag string // the struct tag that has the keys
	// Spell returns the text of a string, and of any other value with a form of its own. It returns "" for the rest.
	Spell func(key string, value any) string
	// Rename may give a field another key and value. An empty key leaves the field out.
	Rename func(key string, value any) (string, any)
}

// Keys returns the key of each field of a struct, or "" for a field without one.
func Keys(of reflect.Type, tag string) (keys []string) {
	for field := range of.Fields() {
		key, _, _ := strings.Cut(field.Tag.Get(tag), ",")
		keys = append(keys, strings.TrimPrefix(key, "-"))
	}
	return keys
}

// Assignments returns "key = value" for each field of a struct that is set.
func (s Style) Assignments(table any) (lines []string) {
	v := reflect.Indirect(reflect.ValueOf(table))
	for i, key := range Keys(v.Type(), s.Tag) {
		if key == "" || v.Field(i).IsZero() {
			continue
		}
		if key, value := s.Rename(key, v.Field(i).Interface()); key != "" {
			lines = append(lines, key+" = "+s.Literal(key, value))
		}
	}
	return lines
}

// Literal returns the value of a key.
func (s Style) Literal(key string, value any) string {
	v := reflect.Indirect(reflect.ValueOf(value))
	if !v.IsValid() {
		return InlineTable(nil)
	}
	switch text := s.Spell(key, v.Interface()); {
	case text != "":
		return text
	case v.Kind() == reflect.Struct:
		return InlineTable(s.Assignments(value))
	case v.Kind() == reflect.Slice:
		var elements []string
		for _, element := range v.Seq2() {
			elements = append(elements, s.Literal(key, element.Interface()))
		}
		return "[" + strings.Join(elements, ", ") + "]"
	}
	return fmt.Sprint(v)
}

// InlineTable puts assignments in braces.
func InlineTable(assignments []string) string {
	if len(assignments) == 0 {
		return "{}"
	}
	return "{ " + strings.Join(assignments, ", ") + " }"
}
