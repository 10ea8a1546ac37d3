package architecture

// machineLayers are the state machine and its parts. See sealed.go for what they may use of the
// NATS server.
var machineLayers = map[string]layer{
	"node/internal/header": {pure: true},

	"node/machine": {pure: true, imports: []string{"protocol", "node/internal/reserved", "node/machine/internal/schema", "node/machine/internal/subject"},
		external: []string{natsSchema}},
	"node/machine/internal/schema":  {pure: true, external: []string{natsSchema}},
	"node/machine/internal/subject": {pure: true},

	"node/internal/heap": {pure: true},
}
