package architecture

// programLayers are the public packages beside node, the commands and the test harnesses.
var programLayers = map[string]layer{
	"node/bus":        {imports: []string{"node/internal/embedding/natsprivate", "node/internal/serving/reserved"}},
	"node/config":     {imports: []string{"node/internal/serving/definition", "node/machine", "internal/sitelink", "internal/sitereport", "internal/shell", "internal/stanmap", "internal/unit", "protocol", "mesh/transport", "wal"}},
	"internal/bitrot": {},
	"node/demo":       {imports: []string{"internal/bitrot", "node", "node/config"}},
	"node/offline":    {imports: []string{"node/internal/ops/backup", "node/machine", "protocol", "wal"}},
	"":                {imports: []string{"internal/cli"}}, // main
	"internal/cli": {imports: []string{"internal/deploy", "internal/shell", "mesh/transport", "node", "node/config", "node/demo", "node/offline", "wal",
		"internal/fleet", "internal/site", "internal/sitelink", "internal/sitereport", "internal/unit",
		"internal/migrate", "internal/migrate/jsclient", "internal/migrate/natsstore", "internal/migrate/streaming"}},

	"internal/webpage": {},

	"internal/site": {imports: []string{"internal/shell", "internal/sitelink", "internal/unit", "mesh/transport", "node/config"}},

	"internal/deploy":         {imports: []string{"internal/deploy/plan", "internal/deploy/release", "internal/deploy/remote", "internal/site", "mesh/transport", "node/config"}},
	"internal/deploy/plan":    {pure: true},
	"internal/deploy/release": {imports: []string{"internal/deploy/plan", "systemd"}},
	"internal/deploy/remote":  {imports: []string{"internal/deploy/plan"}},

	"internal/fleet":      {imports: []string{"internal/sitelink", "internal/sitereport", "internal/webpage"}},
	"internal/sitelink":   {pure: true, imports: []string{"internal/sitereport"}, external: []string{natsSchema}},
	"internal/sitereport": {pure: true},

	"internal/migrate":           {imports: []string{"internal/consumerfilter", "internal/migrate/jsclient", "internal/migrateapi", "node/machine"}},
	"internal/migrate/jsclient":  {imports: []string{"internal/migrateapi", "protocol"}},
	"internal/migrate/natsstore": {imports: []string{"internal/migrate/jsclient"}},
	"internal/migrate/streaming": {imports: []string{"internal/migrate/jsclient", "internal/migrateapi", "internal/stanmap", "internal/stanpb"}},

	"node/explore":    {imports: []string{"test/explore"}}, // released names
	"node/simulation": {imports: []string{"test/simulation"}},

	"examples/atomic":       {},
	"examples/steady":       {},
	"systemd":               {},
	"test/bench":            {imports: []string{"test/servers"}}, // starts the binaries, as a user would
	"test/stanbench":        {imports: []string{"test/servers"}},
	"test/slowline":         {},
	"test/uplinkbench":      {imports: []string{"test/servers", "test/slowline"}},
	"test/torture":          {imports: []string{"internal/bitrot", "test/servers", "test/slowline"}},
	"test/soak":             {imports: []string{"test/servers"}},
	"test/integration":      {},
	"test/differential":     {}, // tests only, which start whole nodes
	"internal/architecture": {},
	"internal/compat":       {}, // tests only
	"internal/test/tier":    {},
	"internal/test/wait":    {},
	"test/servers":          {},
	"test/testcert":         {imports: []string{"node/config"}}, // for tests only
	"test/testdisk":         {},                                 // tests only; the product does not link it
}
