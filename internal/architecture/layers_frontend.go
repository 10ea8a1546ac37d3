package architecture

// frontendLayers are the client protocols and what they share.
var frontendLayers = map[string]layer{
	"node/internal/reserved": {pure: true},
	"node/internal/frontend": {pure: true, imports: []string{"node/machine"}, external: []string{natsSchema}},
	"node/jetstream": {pure: true, imports: []string{"protocol", "node/machine", "node/internal/frontend", "node/internal/reserved"},
		external: []string{natsSchema, handedLogger, backupFormat, backupCompression, cronPatterns}},
}
