package config

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/tomltext"
)

// decode fills c from the text of a file and from its includes. Problems of their shape (unknown keys,
// values of the wrong type) are noted, all of them; it returns false when a
// file is missing or not TOML at all, which is noted as well.
func (c *Config) decode(text string) bool {
	tree, isWhole := c.source.merge(text)
	if isWhole {
		c.fill(tree)
	}
	return isWhole
}

// merge returns the keys of a file and of its includes, and whether each of them was found and is TOML.
func (s *source) merge(text string) (tree map[string]any, isWhole bool) {
	s.lines = keyLines{}
	files := merger{source: s, tree: map[string]any{}}
	files.add(s.root(), text)
	return files.tree, !files.failed
}

func (c *Config) fill(tree map[string]any) {
	c.definitions = readDefinitions(&c.source, tree)
	d := decoder{source: &c.source, given: map[string]bool{}}
	d.table("", tree, reflect.ValueOf(c).Elem(), append(slices.Clone(definitionTables), includeKey)...)
}

// decoder reads TOML values into Go values.
type decoder struct {
	source *source
	given  map[string]bool // the keys so far; TOML itself takes two spellings of a key for two keys
	// api is true for definitions, which fill the types of the JetStream API by their names in JSON. Unlike the
	// node's own settings, their texts stay exactly as they are written, and their mistakes do not make Peek fail.
	api      bool
	problems int
}

// table fills a struct from a TOML table. The caller reads the other keys.
func (d *decoder) table(path string, tree map[string]any, target reflect.Value, others ...string) {
	keys := d.keysOf(target.Type())
	for _, written := range slices.Sorted(maps.Keys(tree)) {
		key := foldKey(written)
		i, full := slices.Index(keys, key), join(path, key)
		switch {
		case slices.Contains(others, key):
		case retiredKeys[full] != "":
			d.source.noteRetired(full, tree[written])
		case i < 0 || key == "":
			d.complain(full, "unknown key %q%s%s", written, within(path), d.hint(path, key, keys, others))
		case d.given[full] && target.Field(i).Kind() != reflect.Struct:
			d.complain(full, "%s is given in two spellings; use only one", full)
		default:
			d.given[full] = true
			d.value(full, tree[written], target.Field(i), target.Type().Field(i).Tag.Get("kind"))
		}
	}
}

// tableKeys caches keysOf, because a file may have thousands of tables of one type.
var tableKeys sync.Map

// keysOf returns the key of each field of a struct. The caller must not change the list.
func (d *decoder) keysOf(table reflect.Type) []string {
	type tagged struct {
		table reflect.Type
		tag   string
	}
	of := tagged{table, "toml"}
	if d.api {
		of.tag = "json"
	}
	keys, isKnown := tableKeys.Load(of)
	if !isKnown {
		keys, _ = tableKeys.LoadOrStore(of, slices.Clip(tomltext.Keys(table, of.tag)))
	}
	return keys.([]string)
}

// hint returns the advice for an unknown key.
func (d *decoder) hint(path, key string, keys, others []string) string {
	switch other, hasOther := otherNames[key]; {
	case path == "" && natsKey.MatchString(key):
		return natsKeyHint
	case !d.api:
		return suggestion(key, slices.DeleteFunc(slices.Concat(others, keys), func(known string) bool { return known == "" }))
	case hasOther && slices.Contains(keys, other):
		return suggestion(other, keys)
	}
	return cmp.Or(suggestion(key, slices.Concat(keys, others)), "; docs/operate/definitions.md lists the keys")
}

// value fills a field. Every string of a setting loses its outer blanks. Beyond that, the kind says how the
// value is read:
//
//	path     with ~ and environment variables, relative to the file's directory
//	address  without any blanks
//	word     in lower case
//	mb       a number of MB, or a string with a unit
func (d *decoder) value(path string, value any, target reflect.Value, kind string) {
	switch typed := target.Addr().Interface().(type) {
	case *string:
		if text, ok := as[string](d, path, value, "a string in quotes"); ok {
			*typed = d.text(path, text, kind)
		}
	case *bool:
		*typed, _ = as[bool](d, path, value, "true or false")
	case *time.Duration:
		*typed = d.duration(path, value)
	case *time.Time:
		*typed = d.date(path, value)
	case *map[string]string:
		if tree, _ := as[map[string]any](d, path, value, `a table such as { owner = "ops" }`); len(tree) > 0 {
			*typed = map[string]string{}
			d.metadata(path, "", tree, *typed)
		}
	case *server.StreamSource:
		d.streamSource(path, d.inlineTable(path, value), typed)
	case json.Unmarshaler:
		d.policy(path, value, target)
	default:
		d.valueOfKind(path, value, target, kind)
	}
}

func as[T any](d *decoder, path string, value any, wanted string) (T, bool) {
	typed, ok := value.(T)
	if !ok {
		d.complain(path, "%s must be %s, it is %s", d.name(path), wanted, typeName(value))
	}
	return typed, ok
}

// name returns the words with which a problem names a key.
func (d *decoder) name(path string) string {
	if d.api {
		return lastKey(path)
	}
	return path
}

func (d *decoder) valueOfKind(path string, value any, target reflect.Value, kind string) {
	switch of := target.Kind(); {
	case of == reflect.Pointer:
		if target.IsNil() {
			target.Set(reflect.New(target.Type().Elem()))
		}
		before := d.problems
		d.value(path, value, target.Elem(), kind)
		if d.problems > before && target.Elem().Kind() != reflect.Struct {
			target.SetZero()
		}
	case of == reflect.Struct && d.api:
		d.table(path, d.inlineTable(path, value), target)
	case of == reflect.Struct:
		tree, _ := as[map[string]any](d, path, value, "a table (["+path+"])")
		d.table(path, tree, target)
	case of == reflect.Slice:
		d.list(path, value, target)
	case of == reflect.Map:
		d.namedTables(path, value, target)
	case d.api:
		d.apiNumber(path, value, target)
	case of == reflect.Int:
		target.SetInt(d.number(path, value, kind))
	case of == reflect.Int64:
		target.SetInt(d.limit(path, value, kind))
	default:
		panic("config: no TOML value is made for " + target.Type().String())
	}
}

func (d *decoder) list(path string, value any, target reflect.Value) {
	list := reflect.ValueOf(value)
	switch _, hasTables := tables(value); {
	case !d.api && target.Type().Elem().Kind() == reflect.String:
		all, ok := texts(value)
		if !ok {
			d.complain(path, `%s must be a list of strings in quotes, such as ["a", "b"]`, withoutIndexes(path))
		}
		target.Set(reflect.ValueOf(all))
	case !d.api && !hasTables:
		d.complain(path, "%s must be a list of tables ([[%s]]), it is %s", path, path, typeName(value))
	case list.Kind() != reflect.Slice:
		d.complain(path, "%s must be a list in square brackets, it is %s", lastKey(path), typeName(value))
	case !d.api || list.Len() > 0: // for the API, an empty list is none
		target.Set(reflect.MakeSlice(target.Type(), list.Len(), list.Len()))
		for i := range list.Len() {
			d.value(element(path, i), list.Index(i).Interface(), target.Index(i), "")
		}
	}
}

func (d *decoder) text(path, text, kind string) string {
	switch {
	case d.api:
		return text
	case kind == "path":
		return d.path(path, text)
	case kind == "address":
		return strings.Join(strings.FieldsFunc(text, isBlank), "")
	case kind == "word":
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
	case withoutIndexes(path) == "rate_limit.max_messages_per_s":
		d.complain(path, "max_messages_per_s = %v: must be a whole number from 1 to %d; remove the table for no limit", value, largestRateLimit)
	case kind == "mb":
		d.complain(path, `%s = %v: must be a whole number of MB from 1 to %d, or a size such as "64MB"; omit the key for the default`, path, value, math.MaxInt32)
	default:
		d.complain(path, "%s = %v: must be a whole number from 1 to %d; omit the key for the default", path, value, math.MaxInt32)
	}
	return 0
}

func (d *decoder) complain(path, format string, args ...any) {
	d.problems++
	if !d.api {
		d.source.shape = append(d.source.shape, d.source.at(path, format, args...))
	} else if d.problems <= maxDefinitionProblems {
		d.source.complain(path, format, args...)
	}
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
