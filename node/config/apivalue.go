package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/host/timetext"
	"holdfast/internal/units"
	"holdfast/node/serving/definition"
)

// This file has the values that only definitions have.

// otherNames are keys that people know from the `nats` command, from clients or from another kind of table.
var otherNames = map[string]string{
	"replicas": "num_replicas", "bucket": "name", "durable": "durable_name", "filter": "filter_subject", "ttl": "max_age", "max_age": "ttl",
	"max_messages": "max_msgs", "duplicates": "duplicate_window", "allow_rollup": "allow_rollup_hdrs", "heartbeat": "idle_heartbeat",
	"source": "src", "destination": "dest",
}

var listIndex = regexp.MustCompile(`\[\d+\]`)

func withoutIndexes(path string) string { return listIndex.ReplaceAllString(path, "") }

func lastKey(path string) string {
	key, _, _ := strings.Cut(path[strings.LastIndex(path, ".")+1:], "[")
	return key
}

// folded returns a table with its keys in their known spelling.
func (d *decoder) folded(path string, tree map[string]any) map[string]any {
	table := make(map[string]any, len(tree))
	for _, written := range slices.Sorted(maps.Keys(tree)) {
		key := foldKey(written)
		if table[key] != nil {
			d.complain(join(path, key), "%s is given in two spellings; use only one", key)
		}
		table[key] = tree[written]
	}
	return table
}

// optional reads one key of a table into a variable, if the table has it.
func (d *decoder) optional(path string, table map[string]any, key string, target any) {
	if value, ok := table[key]; ok {
		d.value(join(path, key), value, reflect.ValueOf(target).Elem(), "")
	}
}

// inlineTable returns the folded table that a value must be.
func (d *decoder) inlineTable(path string, value any) map[string]any {
	tree, _ := as[map[string]any](d, path, value, "a table in braces")
	return d.folded(path, tree)
}

func (d *decoder) streamSource(path string, table map[string]any, source *server.StreamSource) {
	var domain string
	d.table(path, table, reflect.ValueOf(source).Elem(), "domain")
	switch d.optional(path, table, "domain", &domain); {
	case domain == "":
	case source.External != nil:
		d.complain(path+".domain", "domain is short for external; use only one of the two")
	case definition.InDomain(domain) == nil:
		d.complain(path+".domain", `domain = %q: must be the name of a JetStream domain, such as "hub"`, domain)
	default:
		source.External = definition.InDomain(domain)
	}
}

// metadata joins the keys of nested tables, which TOML makes of a key with dots and without quotes.
func (d *decoder) metadata(path, prefix string, tree map[string]any, target map[string]string) {
	for _, key := range slices.Sorted(maps.Keys(tree)) {
		if inner, ok := tree[key].(map[string]any); ok {
			d.metadata(join(path, foldKey(key)), prefix+key+".", inner, target)
		} else {
			target[prefix+key], _ = as[string](d, join(path, foldKey(key)), tree[key], "a string in quotes")
		}
	}
}

// policy reads a member of an enumeration by its name.
func (d *decoder) policy(path string, value any, target reflect.Value) {
	const highestPolicy = server.MemoryStorage
	text, _ := value.(string)
	var names []string
	for number := range highestPolicy + 1 {
		policy := reflect.ValueOf(number).Convert(target.Type())
		switch name, err := json.Marshal(policy.Interface()); {
		case err != nil || string(name) == `"undefined"`:
		case strings.EqualFold(string(name), strconv.Quote(trimBlanks(text))):
			target.Set(policy)
			return
		default:
			names = append(names, string(name))
		}
	}
	d.complain(path, "%s = %s: must be one of %s", lastKey(path), shown(value), strings.Join(names, ", "))
}

func shown(value any) string {
	switch value.(type) {
	case string, int64, float64, bool:
		return fmt.Sprintf("%#v", value)
	}
	return typeName(value)
}

func (d *decoder) apiNumber(path string, value any, target reflect.Value) {
	key, text := lastKey(path), strings.ToLower(trimBlanks(fmt.Sprint(value)))
	if float, ok := value.(float64); ok {
		text = strconv.FormatFloat(float, 'f', -1, 64)
	}
	if match := sizePattern.FindStringSubmatch(text); match != nil && match[2]+match[3] != "" && definition.IsSize(key) {
		text = units.Scaled(match[1], 1<<(10*strings.Index("bkmgt", match[2]+match[3]))).String()
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && target.CanInt() && !target.OverflowInt(n) {
		target.SetInt(n)
	} else if n, err := strconv.ParseUint(text, 10, 64); err == nil && target.CanUint() {
		target.SetUint(n)
	} else if _, whole := new(big.Int).SetString(text, 10); whole {
		d.complain(path, "%s = %s: is out of range; omit the key for the default", key, shown(value))
	} else if definition.IsSize(key) {
		d.complain(path, `%s = %s: must be a number of bytes, or a size such as "512KiB" or "1GiB"`, key, shown(value))
	} else {
		d.complain(path, "%s = %s: must be a whole number", key, shown(value))
	}
}

// date refuses a local time, which members in different zones would read differently.
func (d *decoder) date(path string, value any) time.Time {
	if date, ok := value.(time.Time); ok && !strings.HasSuffix(date.Location().String(), "-local") {
		return date
	}
	text, _ := value.(string)
	date, err := timetext.Parse(text)
	if err != nil {
		d.complain(path, "%s must be a date with a time and a zone, such as 2026-01-31T08:00:00Z", lastKey(path))
	}
	return date
}
