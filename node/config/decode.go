package config

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// decode fills c from the text of a file and from its includes. Problems of their shape (unknown keys,
// values of the wrong type) are noted, all of them; it returns false when a
// file is missing or not TOML at all, which is noted as well.
func (c *Config) decode(text string) bool {
	tree := map[string]any{}
	c.source.lines = keyLines{}
	files := merger{source: &c.source, tree: tree}
	files.add(c.source.file, text)
	if files.failed {
		return false
	}
	c.definitions = readDefinitions(&c.source, tree)
	d := decoder{source: &c.source, given: map[string]bool{}}
	d.table("", tree, reflect.ValueOf(c).Elem())
	return true
}

type decoder struct {
	source *source
	given  map[string]bool // the keys so far; TOML itself takes two spellings of a key for two keys
}

// table fills a struct from a TOML table.
func (d *decoder) table(path string, tree map[string]any, target reflect.Value) {
	fields := map[string]int{}
	var known []string
	if path == "" {
		known = append(slices.Clone(definitionTables), includeKey)
	}
	for i := range target.NumField() {
		if key, ok := target.Type().Field(i).Tag.Lookup("toml"); ok {
			fields[key] = i
			known = append(known, key)
		}
	}
	for _, written := range slices.Sorted(maps.Keys(tree)) {
		key := foldKey(written)
		i, ok := fields[key]
		switch full := join(path, key); {
		case !ok && path == "" && natsKey.MatchString(key):
			d.complain(full, "unknown key %q%s", written, natsKeyHint)
		case !ok:
			d.complain(full, "unknown key %q%s%s", written, within(path), suggestion(key, known))
		case d.given[full] && target.Field(i).Kind() != reflect.Struct:
			d.complain(full, "%s is given in two spellings; use only one", full)
		default:
			d.given[full] = true
			d.value(full, tree[written], target.Field(i), target.Type().Field(i).Tag.Get("kind"))
		}
	}
}

// value fills a field. Every string loses the blanks around it. Beyond that, the kind says how the
// value is read:
//
//	path     with ~ and environment variables, relative to the file's directory
//	address  without any blanks
//	word     in lower case
//	mb       a number of MB, or a string with a unit
func (d *decoder) value(path string, value any, target reflect.Value, kind string) {
	switch target.Kind() {
	case reflect.Struct:
		if tree, ok := value.(map[string]any); ok {
			d.table(path, tree, target)
			return
		}
		d.complain(path, "%s must be a table ([%s]), it is %s", path, path, typeName(value))
	case reflect.Slice:
		if target.Type().Elem().Kind() == reflect.String {
			list, ok := texts(value)
			if !ok {
				d.complain(path, `%s must be a list of strings in quotes, such as ["a", "b"]`, withoutIndexes(path))
			}
			target.Set(reflect.ValueOf(list))
			return
		}
		trees, ok := tables(value)
		if !ok {
			d.complain(path, "%s must be a list of tables ([[%s]]), it is %s", path, path, typeName(value))
			return
		}
		target.Set(reflect.MakeSlice(target.Type(), len(trees), len(trees)))
		for i, tree := range trees {
			d.table(fmt.Sprintf("%s[%d]", path, i), tree, target.Index(i))
		}
	case reflect.String:
		if text, ok := value.(string); ok {
			target.SetString(d.text(path, text, kind))
			return
		}
		d.complain(path, "%s must be a string in quotes, it is %s", path, typeName(value))
	case reflect.Int:
		target.SetInt(d.number(path, value, kind))
	case reflect.Int64:
		if target.Type() == reflect.TypeFor[time.Duration]() {
			target.SetInt(int64(d.duration(path, value)))
		} else {
			target.SetInt(d.limit(path, value, kind))
		}
	case reflect.Bool:
		set, ok := value.(bool)
		if target.SetBool(set); !ok {
			d.complain(path, "%s must be true or false, it is %s", path, typeName(value))
		}
	case reflect.Map:
		d.namedTables(path, value, target)
	case reflect.Pointer:
		if target.IsNil() {
			target.Set(reflect.New(target.Type().Elem()))
		}
		before := len(d.source.shape)
		if d.value(path, value, target.Elem(), kind); len(d.source.shape) > before && target.Elem().Kind() != reflect.Struct {
			target.SetZero()
		}
	default:
		panic("config: no TOML value is made for " + target.Type().String())
	}
}

func (d *decoder) text(path, text, kind string) string {
	switch kind {
	case "path":
		return d.path(path, text)
	case "address":
		return strings.Join(strings.FieldsFunc(text, isBlank), "")
	case "word":
		text = strings.ToLower(text)
	}
	return trimBlanks(text)
}

// number returns a positive number, or 0 after a complaint.
func (d *decoder) number(path string, value any, kind string) int64 {
	var number float64
	switch v := value.(type) {
	case int64:
		number = float64(v)
	case float64:
		number = v
	case string:
		if value = strconv.Quote(v); kind == "mb" {
			if v = trimBlanks(v); strings.HasSuffix(path, "_per_s") {
				v = strings.TrimSuffix(v, "/s")
			}
			mb, _ := parseMB(v)
			number = math.Floor(mb)
		} else if whole, err := strconv.Atoi(trimBlanks(v)); err == nil {
			number = float64(whole)
		}
	default:
		d.complain(path, "%s must be a number, it is %s", path, typeName(value))
		return 0
	}
	if number >= 1 && number <= math.MaxInt32 && number == math.Floor(number) {
		return int64(number)
	}
	switch {
	case path == "store_limit_mb":
		d.complain(path, `%s = %v: must be a whole number of MB from %d to %d, or a size such as "4GB"; omit the key for no limit`, path, value, smallestStoreLimitMB, largestStoreLimitMB)
	case kind == "mb":
		d.complain(path, `%s = %v: must be a whole number of MB from 1 to %d, or a size such as "64MB"; omit the key for the default`, path, value, math.MaxInt32)
	default:
		d.complain(path, "%s = %v: must be a whole number from 1 to %d; omit the key for the default", path, value, math.MaxInt32)
	}
	return 0
}

func (d *decoder) complain(path, format string, args ...any) {
	d.source.shape = append(d.source.shape, d.source.at(path, format, args...))
}

// texts returns the strings of a list. A single string counts as a list.
func texts(value any) (list []string, ok bool) {
	elements, isList := value.([]any)
	if !isList {
		elements = []any{value}
	}
	for _, element := range elements {
		text, ok := element.(string)
		if !ok {
			return nil, false
		}
		list = append(list, trimBlanks(text))
	}
	return list, true
}

// tables returns the elements of [[name]] or of a list of inline tables.
func tables(value any) ([]map[string]any, bool) {
	switch list := value.(type) {
	case []map[string]any:
		return list, true
	case []any:
		trees := make([]map[string]any, len(list))
		for i, element := range list {
			tree, ok := element.(map[string]any)
			if !ok {
				return nil, false
			}
			trees[i] = tree
		}
		return trees, true
	}
	return nil, false
}

// within says in which table a key stands: [cluster], [[cluster.member]].
func within(path string) string {
	if path == "" {
		return ""
	}
	if strings.Contains(path, "[") {
		return " in [[" + withoutIndexes(path) + "]]"
	}
	return " in [" + path + "]"
}

func typeName(value any) string {
	switch value.(type) {
	case string:
		return "a string"
	case int64, float64:
		return "a number"
	case bool:
		return "true or false"
	case map[string]any:
		return "a table"
	case []any, []map[string]any:
		return "a list"
	}
	return "a date or time"
}
