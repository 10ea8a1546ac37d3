package architecture

// programLayers are the process around a member, the commands and the test harnesses.
var programLayers = map[string]layer{
	"node/bus":    {imports: []string{"node/internal/natsprivate", "node/internal/reserved"}},
	"node/config": {imports: []string{"node/internal/definition", "node/machine", "internal/sitereport", "internal/shell", "internal/stanmap", "protocol", "mesh/transport", "wal"}},
	"node": {imports: []string{"node/internal/definition", "protocol", "mesh", "mesh/transport", "wal", "node/member", "node/bus", "node/jetstream", "node/config",
		"node/internal/activity", "node/internal/admin", "node/internal/backup", "node/internal/beacon", "node/internal/certs", "node/internal/host",
		"node/internal/natsembed", "node/internal/observe", "node/internal/peering", "node/internal/reload", "node/internal/report", "node/internal/stanz"}},
	"node/internal/observe": {imports: []string{"internal/sitereport", "protocol", "replication", "mesh", "wal", "node/config", "node/jetstream", "node/machine", "node/member",
		"node/internal/activity", "node/internal/admin", "node/internal/beacon", "node/internal/certs", "node/internal/host", "node/internal/inventory",
		"node/internal/metrics", "node/internal/natsembed", "node/internal/peering", "node/internal/reload", "node/internal/statuspage"}},
	"node/internal/peering": {imports: []string{"protocol", "mesh", "mesh/transport", "node/config", "node/member",
		"node/internal/certs", "node/internal/host", "node/internal/natsembed", "node/internal/reload"}},
	"node/internal/reload":    {imports: []string{"node/config", "node/internal/host"}},
	"node/internal/natsembed": {imports: []string{"node/internal/definition", "mesh/transport", "node/internal/reserved", "node/internal/line", "node/bus", "node/config", "node/jetstream", "node/machine", "node/member", "node/internal/natsprivate"}},
	"node/internal/admin":     {imports: []string{"node/internal/definition", "internal/sitereport", "protocol", "mesh", "node/internal/frontend", "node/internal/peeruid"}},
	"node/internal/backup":    {imports: []string{"protocol", "wal"}},
	"node/internal/certs":     {imports: []string{"node/config"}},
	"node/internal/host":      {},
	"node/internal/report":    {imports: []string{"node/config", "node/internal/admin", "wal"}},
	"node/internal/peeruid":   {},
	"internal/bitrot":         {},
	"node/demo":               {imports: []string{"internal/bitrot", "node", "node/config"}},
	"node/offline":            {imports: []string{"node/internal/backup", "node/machine", "protocol", "wal"}},
	"":                        {imports: []string{"internal/cli"}}, // main
	"internal/cli": {imports: []string{"internal/shell", "mesh/transport", "node", "node/config", "node/demo", "node/offline", "wal",
		"internal/fleet", "internal/sitereport",
		"internal/migrate", "internal/migrate/jsclient", "internal/migrate/natsstore", "internal/migrate/streaming"}},

	"node/internal/natsprivate": {},

	"node/internal/activity":   {imports: []string{"node/machine", "node/internal/frontend"}},
	"node/internal/beacon":     {imports: []string{"node/internal/activity", "node/internal/admin"}},
	"node/internal/inventory":  {imports: []string{"node/machine"}},
	"node/internal/metrics":    {imports: []string{"node/machine", "node/internal/activity", "node/internal/admin", "node/internal/inventory"}},
	"internal/webpage":         {},
	"node/internal/statuspage": {imports: []string{"internal/webpage", "node/internal/activity", "node/internal/admin", "node/internal/inventory"}},

	"internal/fleet":      {imports: []string{"internal/sitereport", "internal/webpage"}},
	"internal/sitereport": {},

	"internal/migrate":           {imports: []string{"internal/migrate/jsclient", "internal/migrateapi", "node/machine"}},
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
