package architecture

// programLayers are the process around a member, the commands and the test harnesses.
var programLayers = map[string]layer{
	"node/bus":    {imports: []string{"node/internal/reserved"}},
	"node/config": {imports: []string{"protocol", "mesh/transport"}},
	"node": {imports: []string{"protocol", "replication", "mesh", "mesh/transport", "wal",
		"node/machine", "node/member", "node/bus", "node/jetstream", "node/config", "node/internal/peeruid"}},
	"node/internal/peeruid": {},
	"node/demo":             {imports: []string{"node", "node/config"}},
	"node/offline":          {imports: []string{"node/machine", "protocol", "wal"}},
	"":                      {imports: []string{"node", "node/config", "node/demo", "node/offline"}}, // main

	"examples/steady":       {},
	"systemd":               {},
	"test/bench":            {imports: []string{"internal/servers"}}, // starts the binaries, as a user would
	"test/torture":          {imports: []string{"internal/servers"}},
	"test/soak":             {imports: []string{"internal/servers"}},
	"test/integration":      {},
	"test/differential":     {}, // tests only, which start whole nodes
	"internal/architecture": {},
	"internal/compat":       {}, // tests only
	"internal/servers":      {},
	"internal/testdisk":     {}, // tests only; the product does not link it
}
