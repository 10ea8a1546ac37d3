package architecture

// jetStreamParts is the directory of the components of node/jetstream.
const jetStreamParts = "node/jetstream/internal/"

// jetStreamPart is a pure package that may import the machine, the seam for client protocols, and
// the named packages below jetStreamParts.
func jetStreamPart(external []string, parts ...string) layer {
	imports := []string{
		"protocol", "node/machine", "node/internal/frontend", "node/internal/reserved", "node/internal/header", "internal/heap",
		"internal/migrateapi",
	}
	for _, part := range parts {
		imports = append(imports, jetStreamParts+part)
	}
	return layer{pure: true, imports: imports, external: append([]string{natsSchema, handedLogger}, external...)}
}

// frontendLayers are the client protocols and what they share. A component of JetStream reaches
// another through an interface. Only publish imports one, for concrete calls on the path of a publish.
var frontendLayers = map[string]layer{
	"node/internal/reserved": {pure: true},
	"node/internal/frontend": {pure: true, imports: []string{"node/machine"}, external: []string{natsSchema, handedLogger}},

	"node/internal/stan": {pure: true, external: []string{natsSchema, handedLogger, "github.com/nats-io/stan.go/pb"}, imports: []string{
		"internal/stanmap", "node/machine", "node/internal/frontend", "node/internal/header", "node/internal/reserved",
	}},
	"node/internal/stanz": {imports: []string{"internal/stanmap", "node/machine", "node/internal/stan"}},

	jetStreamParts + "wire":     jetStreamPart(nil),
	jetStreamParts + "request":  jetStreamPart(nil, "wire"),
	jetStreamParts + "respond":  jetStreamPart(nil, "wire"),
	jetStreamParts + "advisory": jetStreamPart(nil, "wire", "request"),
	jetStreamParts + "describe": jetStreamPart(nil),
	jetStreamParts + "counter":  jetStreamPart(nil, "wire"),

	jetStreamParts + "api":     jetStreamPart(nil, "wire", "request", "respond", "advisory", "describe"),
	jetStreamParts + "publish": jetStreamPart([]string{cronPatterns}, "wire", "respond", "advisory", "counter", "consume"),
	jetStreamParts + "consume": jetStreamPart(nil, "wire", "request", "respond", "advisory"),
	jetStreamParts + "outbox":  jetStreamPart(nil, "wire", "advisory"),
	jetStreamParts + "direct":  jetStreamPart(nil, "wire", "request", "respond"),
	jetStreamParts + "source":  jetStreamPart(nil, "wire", "counter"),
	jetStreamParts + "backup":  jetStreamPart([]string{backupFormat, backupCompression}, "wire", "request", "respond", "advisory", "describe"),
	jetStreamParts + "report":  jetStreamPart([]string{backupCompression}, "wire", "describe"),

	jetStreamParts + "migration": jetStreamPart(nil, "request"),
	"internal/migrateapi":        {pure: true, external: []string{natsSchema}},

	"node/jetstream": jetStreamPart(nil, "wire", "request", "respond", "advisory", "describe", "counter",
		"api", "publish", "consume", "outbox", "direct", "source", "backup", "report", "migration"),
}
