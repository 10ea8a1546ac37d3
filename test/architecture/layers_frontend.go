package architecture

// jetStreamParts is the directory of the components of node/jetstream.
const jetStreamParts = "node/jetstream/internal/"

// jetStreamPart is a pure package that may import the machine, the seam for client protocols, and
// the named packages below jetStreamParts.
func jetStreamPart(external []string, parts ...string) layer {
	imports := []string{
		"protocol", "node/machine", "node/serving/frontend", "internal/reserved", "internal/header", "internal/heap",
		"internal/consumerfilter", "internal/feature", "internal/migrateapi", "internal/sites/sitelink", "internal/stan/stanmap", "internal/sites/line", "node/serving/definition", "node/serving/streamcheck",
		"node/serving/rights",
	}
	for _, part := range parts {
		imports = append(imports, jetStreamParts+part)
	}
	return layer{pure: true, imports: imports, external: append([]string{natsSchema, handedLogger}, external...)}
}

// jetStreamComponent is a jetStreamPart that may also import the packages that all components share.
func jetStreamComponent(external []string, parts ...string) layer {
	return jetStreamPart(external, append(parts, "wire", "request", "env")...)
}

func (l layer) alsoImporting(path string) layer {
	l.imports = append(l.imports, path)
	return l
}

// frontendLayers are the client protocols and what they share.
var frontendLayers = map[string]layer{
	"internal/reserved":   {pure: true},
	"node/serving/rights": {pure: true, imports: []string{"internal/feature", "internal/header", "node/machine"}, external: []string{natsSchema}},
	"internal/sites/line": {pure: true, imports: []string{"internal/heap"}},
	"node/serving/frontend": {pure: true, external: []string{natsSchema, handedLogger}, imports: []string{
		"internal/mqtt/mqttlog", "internal/sites/line", "node/machine",
	}},

	"node/serving/definition": {pure: true, imports: []string{"internal/forecast", "internal/mqtt/natsmap", "internal/health", "node/serving/streamcheck", "node/serving/rights", "internal/tomltext", "internal/sites/sitelink", "internal/stan/stanmap", "protocol", "node/machine"}, external: []string{natsSchema}},

	"node/serving/streamcheck": {pure: true, imports: []string{"internal/host/shell", "internal/stan/stanmap", "node/machine"}, external: []string{natsSchema}},

	"node/stan": {pure: true, external: []string{natsSchema, handedLogger}, imports: []string{
		"internal/host/shell", "internal/stan/stanmap", "internal/stan/stanpb", "node/machine", "node/serving/frontend", "internal/header", "internal/reserved",
	}},
	"internal/stan/stanpb":      {pure: true, external: []string{"google.golang.org/protobuf/encoding/protowire"}},
	"node/status/monitor/stanz": {imports: []string{"node/status/monitor", "internal/stan/stanmap", "node/machine", "node/stan"}},

	jetStreamParts + "wire":    jetStreamPart(nil),
	jetStreamParts + "window":  jetStreamPart(nil),
	jetStreamParts + "request": jetStreamPart(nil, "wire"),
	jetStreamParts + "env":     jetStreamPart(nil, "wire", "request"),

	// In the order of their imports.
	jetStreamParts + "advisory":   jetStreamComponent(nil),
	jetStreamParts + "counter":    jetStreamComponent(nil),
	jetStreamParts + "consume":    jetStreamComponent(nil, "advisory", "window").alsoImporting("internal/nakdelay"),
	jetStreamParts + "readers":    jetStreamComponent(nil, "advisory", "consume"),
	jetStreamParts + "publish":    jetStreamComponent([]string{cronPatterns}, "advisory", "counter", "consume").alsoImporting("internal/mqtt/mqttlog").alsoImporting("internal/mqtt/natsmap"),
	jetStreamParts + "outbox":     jetStreamComponent(nil, "advisory", "publish").alsoImporting("internal/mqtt/mqttlog").alsoImporting("internal/mqtt/natsmap"),
	jetStreamParts + "deadletter": jetStreamComponent(nil, "publish"),
	jetStreamParts + "direct":     jetStreamComponent(nil, "publish").alsoImporting("internal/mqtt/natsmap"),
	jetStreamParts + "source":     jetStreamComponent(nil, "counter", "consume", "publish").alsoImporting("internal/mqtt/mqttlog").alsoImporting("internal/mqtt/natsmap"),
	jetStreamParts + "describe":   jetStreamComponent(nil, "consume", "readers", "source"),
	jetStreamParts + "backup":     jetStreamComponent([]string{backupFormat, backupCompression}, "advisory", "publish", "describe"),
	jetStreamParts + "migration":  jetStreamComponent(nil, "publish").alsoImporting("internal/mqtt/mqttlog"),
	jetStreamParts + "api":        jetStreamComponent(nil, "advisory", "consume", "publish", "source", "describe", "backup", "migration", "deadletter", "readers").alsoImporting("internal/nakdelay").alsoImporting("internal/mqtt/natsmap"),
	jetStreamParts + "report":     jetStreamComponent([]string{backupCompression}, "describe"),

	"internal/nakdelay":   {pure: true, external: []string{natsSchema}},
	"internal/migrateapi": {pure: true, external: []string{natsSchema}},

	"node/jetstream": jetStreamComponent(nil, "advisory", "describe", "counter",
		"api", "publish", "consume", "outbox", "direct", "source", "backup", "report", "migration", "deadletter", "readers", "window"),
}
