package architecture

// memberLayers are one member of the cluster, and the simulation that runs it.
var memberLayers = map[string]layer{
	"node/member": {pure: true, imports: []string{"protocol", "replication", "mesh", "wal",
		"node/machine", "node/replica", "node/jetstream"}, external: []string{natsSchema, handedLogger}},
	// Real stores in a temporary directory, everything else virtual.
	"node/simulation": {pure: true, imports: []string{"protocol", "replication", "mesh", "wal",
		"node/machine", "node/replica", "node/jetstream", "node/member"},
		external: []string{natsSchema, handedLogger, "context", "os", "path/filepath", "runtime/debug"}},
}
