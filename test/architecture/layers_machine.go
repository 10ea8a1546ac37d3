package architecture

// machinePart is the directory of the state machine's components.
const machinePart = "node/machine/internal/"

// machineLayers are the state machine and its parts. See sealed.go for what they may use of the
// NATS server.
var machineLayers = map[string]layer{
	"internal/header":         {pure: true},
	"internal/consumerfilter": {pure: true, external: []string{natsSchema}},
	"internal/stan/stanmap":   {pure: true},

	"node/machine": {pure: true, external: []string{natsSchema}, imports: []string{
		"internal/consumerfilter", "internal/heap", machinePart + "admission", machinePart + "checkpoint", machinePart + "command", machinePart + "dedup",
		machinePart + "fastbatch", machinePart + "idset", machinePart + "inflight", machinePart + "logspace", machinePart + "msgindex",
		machinePart + "msgstore", machinePart + "msgttl", machinePart + "nanos", machinePart + "normalize", machinePart + "pubheader",
		machinePart + "quota", machinePart + "ram", machinePart + "schedules", machinePart + "schema", machinePart + "sources",
		machinePart + "subjecttable", machinePart + "validate", machinePart + "wildcard", machinePart + "workbudget",
		machinePart + "gaps", machinePart + "ledger", machinePart + "declaredloss", machinePart + "consumerloss", machinePart + "declared", machinePart + "keyorder",
		"internal/mqtt/mqttlog", "internal/mqtt/natsmap", machinePart + "mqtt", "internal/units",
		machinePart + "calendar", machinePart + "outbox", machinePart + "position", machinePart + "deadletter", machinePart + "streaming", "internal/stan/stanmap", "protocol",
	}},
	machinePart + "admission": {pure: true, external: []string{natsSchema}, imports: []string{
		machinePart + "consumerloss", machinePart + "command", machinePart + "dedup", machinePart + "msgstore", machinePart + "msgttl", machinePart + "pubheader",
		machinePart + "quota", machinePart + "ram", machinePart + "schedules", machinePart + "schema",
		machinePart + "wildcard", machinePart + "workbudget", "protocol",
	}},
	machinePart + "calendar":   {pure: true, imports: []string{machinePart + "checkpoint", machinePart + "nanos", "protocol"}},
	machinePart + "checkpoint": {pure: true, imports: []string{"protocol"}},
	machinePart + "command": {pure: true, external: []string{natsSchema}, imports: []string{
		machinePart + "nanos", machinePart + "schema", "internal/mqtt/mqttlog", "protocol",
	}},
	machinePart + "deadletter": {pure: true, external: []string{natsSchema}, imports: []string{machinePart + "ram", "protocol"}},
	machinePart + "declared": {pure: true, imports: []string{
		machinePart + "checkpoint", machinePart + "command", machinePart + "ram", "protocol",
	}},
	machinePart + "dedup": {pure: true, imports: []string{
		machinePart + "checkpoint", machinePart + "nanos", machinePart + "ram", "protocol",
	}},
	machinePart + "fastbatch": {pure: true, imports: []string{machinePart + "ram", "protocol"}},
	machinePart + "idset":     {pure: true},
	machinePart + "inflight": {pure: true, imports: []string{
		machinePart + "ram", machinePart + "timers", "protocol",
	}},
	machinePart + "keyorder": {pure: true, external: []string{natsSchema}, imports: []string{
		"internal/heap", machinePart + "command", machinePart + "idset", machinePart + "msgstore", machinePart + "ram", "protocol",
	}},
	machinePart + "logspace": {pure: true, imports: []string{machinePart + "checkpoint", "protocol"}},
	machinePart + "msgindex": {pure: true, imports: []string{
		"internal/heap", machinePart + "checkpoint", machinePart + "idset", machinePart + "msgttl", machinePart + "ram",
		"protocol",
	}},
	machinePart + "msgstore": {pure: true, external: []string{natsSchema}, imports: []string{
		machinePart + "calendar", machinePart + "checkpoint", machinePart + "command", machinePart + "idset", machinePart + "logspace", machinePart + "msgindex",
		machinePart + "ram", machinePart + "subjecttable", machinePart + "wildcard", "protocol",
	}},
	machinePart + "gaps":         {pure: true, imports: []string{machinePart + "checkpoint", machinePart + "command", "protocol"}},
	machinePart + "declaredloss": {pure: true, imports: []string{machinePart + "checkpoint", "protocol"}},
	machinePart + "ledger":       {pure: true, imports: []string{machinePart + "command", machinePart + "consumerloss", machinePart + "ram", "protocol"}},
	machinePart + "consumerloss": {pure: true, imports: []string{machinePart + "checkpoint", machinePart + "command", "protocol"}},
	machinePart + "msgttl":       {pure: true, imports: []string{machinePart + "nanos", machinePart + "pubheader"}},
	machinePart + "nanos":        {pure: true},
	machinePart + "normalize": {pure: true, external: []string{natsSchema}, imports: []string{
		"internal/reserved", machinePart + "schema", machinePart + "sources", machinePart + "validate", machinePart + "wildcard",
	}},
	machinePart + "outbox": {pure: true, imports: []string{
		machinePart + "checkpoint", machinePart + "command", machinePart + "wildcard", "protocol",
	}},
	machinePart + "position": {pure: true, external: []string{natsSchema}, imports: []string{
		machinePart + "command", machinePart + "idset", machinePart + "inflight", machinePart + "msgstore", machinePart + "nanos",
		machinePart + "deadletter", machinePart + "keyorder", machinePart + "consumerloss", machinePart + "ram", machinePart + "wildcard", "protocol",
	}},
	machinePart + "pubheader": {pure: true, imports: []string{"internal/header", machinePart + "schema"}},
	machinePart + "quota":     {pure: true, external: []string{natsSchema}, imports: []string{machinePart + "command", machinePart + "schema"}},
	machinePart + "ram":       {pure: true, external: []string{natsSchema}},
	machinePart + "schedules": {pure: true, imports: []string{
		machinePart + "checkpoint", machinePart + "msgindex", machinePart + "nanos", machinePart + "ram", machinePart + "timers", "protocol",
	}},
	machinePart + "schema": {pure: true, external: []string{natsSchema}},
	machinePart + "sources": {pure: true, external: []string{natsSchema}, imports: []string{
		machinePart + "command", machinePart + "pubheader", machinePart + "ram", machinePart + "validate", machinePart + "wildcard",
		"protocol",
	}},
	machinePart + "streaming": {pure: true, external: []string{natsSchema}, imports: []string{
		"internal/stan/stanmap", machinePart + "validate", machinePart + "idset", machinePart + "consumerloss",
		machinePart + "checkpoint", machinePart + "command", machinePart + "inflight", machinePart + "msgstore", machinePart + "nanos",
		machinePart + "ram", "protocol",
	}},
	machinePart + "subjecttable": {pure: true, imports: []string{
		machinePart + "checkpoint", machinePart + "idset", machinePart + "msgindex", machinePart + "ram", machinePart + "wildcard", "protocol",
	}},
	machinePart + "timers": {pure: true, imports: []string{"internal/heap", machinePart + "ram"}},
	machinePart + "validate": {pure: true, external: []string{natsSchema}, imports: []string{
		machinePart + "command", machinePart + "schema", machinePart + "wildcard",
	}},
	machinePart + "wildcard":   {pure: true, imports: []string{machinePart + "ram"}},
	machinePart + "workbudget": {pure: true},

	"internal/heap":   {pure: true},
	"internal/sorted": {pure: true},
}
