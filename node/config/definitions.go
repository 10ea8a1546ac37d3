package config

import (
	"cmp"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/nakdelay"
	"holdfast/node/machine"
	"holdfast/node/serving/definition"
)

// definitionTables are the top-level keys of definitions.
var definitionTables = []string{"stream", "bucket", "object_store"}

// maxDefinitionProblems bounds the reported mistakes, which a generated file may repeat thousands of times.
const maxDefinitionProblems = 100

// Definitions returns the streams, consumers, buckets and object stores of the file, with those that follow from
// [[site]] and [hub]. Each stream comes before its consumers.
func (c *Config) Definitions() []definition.Written { return c.definitions }

// definitionReader reads the definitions of one file. Their mistakes do not make Peek fail.
type definitionReader struct {
	decoder
	read     []definition.Written
	tables   int
	warnings int
}

// readDefinitions takes the definitions out of the tree of a file.
func readDefinitions(s *source, tree map[string]any) []definition.Written {
	r := definitionReader{decoder: decoder{source: s, given: map[string]bool{}, api: true}}
	for _, written := range slices.Sorted(maps.Keys(tree)) {
		switch kind := foldKey(written); {
		case slices.Contains(definitionTables, kind):
			r.eachTable(written, tree[written], func(path string, table map[string]any) { r.stream(kind, path, table) })
		case kind == "consumer":
			r.complain(kind, "a consumer belongs to a stream: write [[stream.consumer]] below its [[stream]]")
		default:
			continue
		}
		delete(tree, written)
	}
	if r.tables > definition.MaxCount {
		return nil
	}
	return r.read
}

func (r *definitionReader) warn(path, format string, args ...any) {
	r.warnings++
	if r.warnings <= maxDefinitionProblems {
		r.source.warn(path, format, args...)
	}
}

// eachTable calls read for each definition in a list.
func (r *definitionReader) eachTable(path string, value any, read func(path string, table map[string]any)) {
	trees, ok := tables(value)
	if !ok {
		r.complain(path, "%s must be a list of tables, it is %s; write [[%[1]s]]", withoutIndexes(path), typeName(value))
	}
	for i, tree := range trees {
		switch r.tables++; {
		case r.tables <= definition.MaxCount:
			read(element(path, i), r.folded(element(path, i), tree))
		case r.tables == definition.MaxCount+1:
			r.complain(element(path, i), "a file may have at most %d definitions, consumers included; let clients create the others", definition.MaxCount)
		}
	}
}

func element(list string, index int) string { return list + "[" + strconv.Itoa(index) + "]" }

// stream reads a stream, a bucket or an object store, with its consumers.
func (r *definitionReader) stream(kind, path string, table map[string]any) {
	d := definition.Written{Path: path}
	r.optional(path, table, "account", &d.Account)
	r.optional(path, table, "allow_shrink", &d.AllowShrink)
	before := r.problems
	config := r.streamConfig(kind, path, table)
	d.Stream = config.Name
	r.warnOfMetadata(&d, config.Metadata)
	r.warnOfWildcards(&d, definition.MistakesOfStream(config))
	_, refusal := machine.NormalizeStream(config, machine.Limits{}, false)
	if r.accepts(&d, table, refusal, before) {
		addDefinition(r, d, config)
	}
	if consumers, ok := table["consumer"]; ok {
		r.eachTable(path+".consumer", consumers, func(path string, table map[string]any) { r.consumer(d.ObjectName, path, table) })
	}
}

func (r *definitionReader) streamConfig(kind, path string, table map[string]any) *server.StreamConfig {
	fill := func(keys any) {
		r.table(path, table, reflect.ValueOf(keys).Elem(), "account", "allow_shrink", "consumer")
	}
	checkName := func(name string) {
		if table["name"] == name && !definition.ValidBucket(name) {
			r.complain(path+".name", "name = %q: use only letters, digits, - and _", name)
		}
	}
	switch kind {
	case "bucket":
		var bucket definition.Bucket
		fill(&bucket)
		checkName(bucket.Name)
		if bucket.History < 0 || bucket.History > definition.MaxHistory {
			r.complain(path+".history", "history = %d: must be from 1 to %d", bucket.History, definition.MaxHistory)
		}
		return bucket.Stream()
	case "object_store":
		var store definition.ObjectStore
		fill(&store)
		checkName(store.Name)
		return store.Stream()
	}
	var config server.StreamConfig
	fill(&config)
	return &config
}

func (r *definitionReader) consumer(stream machine.ObjectName, path string, table map[string]any) {
	d := definition.Written{Path: path, Definition: definition.Definition{ObjectName: stream}}
	r.optional(path, table, "allow_shrink", &d.AllowShrink)
	before, config := r.problems, server.ConsumerConfig{AckPolicy: server.AckExplicit}
	r.table(path, table, reflect.ValueOf(&config).Elem(), "allow_shrink")
	if _, given := table["durable_name"]; !given {
		config.Durable = config.Name
	}
	config.Name = cmp.Or(config.Name, config.Durable)
	d.Consumer, table["name"] = config.Name, config.Name
	r.warnOfMetadata(&d, config.Metadata)
	r.warnOfWildcards(&d, definition.MistakesOfConsumer(&config))
	if config.Direct || config.Sourcing {
		r.complain(path, "direct and sourcing mark the consumers that sources create for themselves; remove these keys")
	}
	// The checks against the real stream need its account; see definition.Rehearsal.
	_, refusal := machine.NormalizeConsumer(&config, &server.StreamConfig{Replicas: math.MaxInt}, machine.Limits{}, false)
	refusal = cmp.Or(refusal, machine.CheckKeyOrder(&config), machine.CheckAckInPublish(&config), nakdelay.Check(&config))
	if r.accepts(&d, table, refusal, before) {
		addDefinition(r, d, &config)
	}
}

// accepts reports whether a definition has a name and passes the API's validation. Before is the number of
// problems before its keys were read: the refusal may only follow from a key that could not be read.
func (r *definitionReader) accepts(d *definition.Written, table map[string]any, refusal *server.ApiError, before int) bool {
	named := table["name"] != nil && table["name"] != ""
	switch {
	case r.problems > before:
	case !named:
		r.complain(d.Path, `this [[%s]] has no name; add name = "NAME"`, withoutIndexes(d.Path))
	case refusal != nil:
		r.complain(d.Path, "%s: %s", definition.Title(d.ObjectName), refusal.Description)
	}
	return named && refusal == nil
}

func addDefinition[T server.StreamConfig | server.ConsumerConfig](r *definitionReader, d definition.Written, config *T) {
	var err error
	if d.Config, err = definition.ConfigOf(config); err != nil {
		r.complain(d.Path, "%s: %v", definition.Title(d.ObjectName), err)
		return
	}
	r.read = append(r.read, d)
}

// PeekDefinitions is like Peek, for a command that needs the definitions.
func PeekDefinitions(path string) (*Config, error) {
	return read(path, Overrides{}, func(c *Config) {
		c.source.problems = slices.DeleteFunc(c.source.problems, func(p keyProblem) bool {
			table, _, _ := strings.Cut(strings.ReplaceAll(p.key, ".", "["), "[")
			return !slices.Contains(append([]string{"consumer", "site", "hub"}, definitionTables...), foldKey(table))
		})
	})
}
