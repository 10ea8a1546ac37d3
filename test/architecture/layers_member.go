package architecture

// The packages that the components of a member share.
const (
	memberInternal = "node/member/internal/"
	memberTick     = memberInternal + "tick"
	memberFrame    = memberInternal + "frame"
)

// memberComponent is a pure package that may log, count ticks, and import the given packages.
func memberComponent(imports ...string) layer {
	return layer{pure: true, imports: append(imports, memberTick), external: []string{handedLogger}}
}

// memberLayers are one member of the cluster, its components, and the simulation that runs it.
// A component reaches another through an interface that it declares, and not through an import.
var memberLayers = map[string]layer{
	"node/member": {pure: true, external: []string{natsSchema, handedLogger}, imports: []string{
		"internal/feature", "internal/health", "internal/stan/stanmap", "node/stan", "node/serving/definition", "node/serving/rights", "node/mqtt/mqttgateway",
		"node/mqtt/broker", "node/mqtt/conversion", "node/mqtt/broker/device", "internal/mqtt/mqttlog", "internal/mqtt/packet", memberInternal + "declare",
		"protocol", "replication", "mesh", "wal", "node/machine", "node/replica", "node/serving/frontend", "node/jetstream",
		memberTick, memberFrame, memberInternal + "digest", memberInternal + "fitness", memberInternal + "frontends", memberInternal + "handoff",
		memberInternal + "logclock", memberInternal + "memory", memberInternal + "msgcache", memberInternal + "quarantine",
		"node/serving/forward", memberInternal + "level", memberInternal + "liveness", memberInternal + "reach", memberInternal + "readindex", memberInternal + "recall",
		memberInternal + "repair", memberInternal + "stall", memberInternal + "transfer", memberInternal + "upkeep/checkpoint",
		memberInternal + "upkeep/compaction", memberInternal + "upkeep/erasure", memberInternal + "upkeep/packing", memberInternal + "upkeep/retention",
		memberInternal + "upkeep/scrub", memberInternal + "upkeep/space", memberInternal + "reassign", "internal/activity"}},

	memberTick:  {pure: true, imports: []string{"node/serving/frontend"}},
	memberFrame: {pure: true},

	// Outside node/member, so that the tests of a front end can run it.
	"node/serving/forward": {pure: true, imports: []string{"protocol", "node/machine", "node/serving/frontend"}, external: []string{handedLogger}},
	"node/mqtt/mqttgateway": {pure: true, external: []string{natsSchema, natsSchema + "/gsl"}, imports: []string{
		"node/serving/frontend", "internal/header", "internal/reserved"}},

	memberInternal + "declare": {pure: true, imports: []string{"protocol", "node/machine", "node/serving/definition", memberTick, memberFrame},
		external: []string{natsSchema, handedLogger}},
	memberInternal + "digest":     memberComponent("protocol", memberFrame),
	memberInternal + "fitness":    memberComponent("protocol", "replication", memberFrame),
	memberInternal + "frontends":  {pure: true, imports: []string{"protocol", "node/machine", "node/serving/frontend"}},
	memberInternal + "handoff":    memberComponent("protocol", "replication", memberFrame),
	memberInternal + "logclock":   memberComponent("protocol", memberFrame),
	memberInternal + "memory":     memberComponent("protocol", "node/serving/frontend"),
	memberInternal + "msgcache":   {pure: true, imports: []string{"wal", "node/machine", "node/serving/frontend", memberTick}},
	memberInternal + "quarantine": memberComponent("internal/host/shell", "protocol", "wal", "node/machine"),
	memberInternal + "liveness":   {pure: true, imports: []string{memberTick}},
	memberInternal + "level":      {pure: true, imports: []string{"protocol", "node/machine", memberTick, memberFrame}, external: []string{handedLogger}},
	memberInternal + "reach": {pure: true, imports: []string{"protocol", "node/machine", memberTick, memberFrame},
		external: []string{natsSchema, handedLogger}},
	memberInternal + "readindex": memberComponent("protocol", "replication", "node/serving/frontend", memberFrame),
	memberInternal + "reassign":  memberComponent("protocol", "node/machine", "node/serving/streamcheck", memberFrame),
	memberInternal + "recall":    memberComponent("protocol", "node/serving/frontend", memberFrame),
	memberInternal + "repair":    memberComponent("protocol", "replication", "wal", "node/machine", memberFrame),
	memberInternal + "stall":     memberComponent("replication"),
	memberInternal + "transfer":  memberComponent("protocol", "replication", "mesh", "wal", memberFrame),

	memberInternal + "upkeep/checkpoint": memberComponent("protocol", "wal", "node/machine"),
	memberInternal + "upkeep/compaction": memberComponent("wal", "node/machine"),
	memberInternal + "upkeep/erasure":    {pure: true, imports: []string{memberTick}},
	memberInternal + "upkeep/packing":    {pure: true, imports: []string{"wal", "node/machine", memberTick}, external: []string{natsSchema}},
	memberInternal + "upkeep/retention":  memberComponent("protocol", "replication", memberFrame),
	memberInternal + "upkeep/scrub":      memberComponent("wal"),
	// It imports memory only for the value type RAMStores.
	memberInternal + "upkeep/space": memberComponent("replication", memberFrame, memberInternal+"memory"),

	memberInternal + "membertest": {imports: []string{"protocol", "replication", "wal", "node/machine", "node/replica", memberFrame}},

	// Real stores in a temporary directory, everything else virtual.
	"test/simulation": {pure: true, imports: []string{
		"internal/mqtt/bridge", "internal/mqtt/mqttlog", "test/servers/farbroker",
		"protocol", "replication", "mesh", "wal",
		"node/machine", "node/replica", "node/jetstream", "node/member", "internal/heap", "internal/stan/stanmap", "internal/mqtt/packet",
		"internal/mqtt/natsmap", "node/mqtt/broker", "node/mqtt/broker/device"},
		external: []string{natsSchema, handedLogger, "context", "os", "path/filepath", "runtime/debug", "github.com/nats-io/stan.go/pb"}},
}
