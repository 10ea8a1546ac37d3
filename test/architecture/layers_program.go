package architecture

// programLayers are the public packages beside node, the commands and the test harnesses.
var programLayers = map[string]layer{
	"node/nats/bus": {imports: []string{"internal/header", "internal/mqtt/natsmap", "node/nats/natsprivate", "internal/reserved", "node/serving/rights"}},
	"node/config": {imports: []string{
		"internal/forecast", "internal/host/container", "internal/host/usertext", "internal/units",
		"internal/mqtt/bridge/bridgeconf", "internal/mqtt/bridge/bridgedial", "internal/mqtt/natsmap", "internal/nakdelay",
		"internal/mosquitto/conf", "internal/mqtt/mqttlog", "internal/host/beacon", "internal/natsfile", "internal/host/mounts", "internal/host/ports", "internal/host/timetext", "internal/host/sitepath", "internal/tomltext", "node/serving/definition", "node/machine", "internal/sites/sitelink", "internal/sites/sitereport", "internal/host/shell", "internal/stan/stanmap", "internal/host/unit", "protocol", "mesh/transport", "wal"}},
	"internal/host/bitrot": {},
	"node/demo":            {imports: []string{"internal/host/bitrot", "internal/host/ports", "node", "node/config"}},
	"node/offline":         {imports: []string{"internal/feature", "internal/host/usertext", "internal/host/timetext", "internal/header", "internal/mqtt/natsmap", "internal/sites/sitelink", "node/recovery/archive", "node/recovery/archive/objects", "node/recovery/backup", "node/recovery/recorder", "node/config", "node/machine", "protocol", "wal"}},
	"":                     {imports: []string{"cli"}}, // main
	"cli": {imports: []string{
		"internal/natsfile", "internal/host/usertext",
		"internal/host/printable", "internal/mqtt/bridge", "internal/mqtt/mqttlog",
		"internal/forecast", "internal/host/mounts/fate", "internal/host/mounts", "internal/host/timetext", "internal/host/sitepath", "internal/host/atomicfile", "cli/internal/deploy", "cli/internal/deploy/bundle", "cli/internal/deploy/plan", "cli/internal/deploy/remote", "internal/host/shell", "mesh/transport", "node", "node/config", "node/demo", "node/offline", "protocol", "wal",
		"internal/sites/fleet", "internal/sites/hubtrust", "internal/sites/tunnel", "cli/internal/site", "internal/sites/sitelink", "internal/sites/sitereport", "internal/host/unit",
		"internal/host/unit/unitpath", "internal/host/container", "internal/mosquitto/conf", "internal/mosquitto/database",
		"internal/mosquitto/access", "internal/mqtt/natsmap",
		"cli/internal/migrate", "cli/internal/migrate/jsclient", "cli/internal/migrate/natsstore", "cli/internal/migrate/streaming"}},

	"internal/host/container": {imports: []string{"internal/host/mounts", "internal/host/sitepath", "internal/host/unit"}},
	"internal/webpage":        {},
	"internal/host/sitepath":  {imports: []string{"internal/host/unit"}},

	"cli/internal/site": {imports: []string{"internal/mqtt/mqttlog", "internal/host/usertext", "internal/host/unit/unitpath", "cli/internal/deploy/plan", "internal/host/sitepath", "internal/tomltext", "internal/host/atomicfile", "internal/host/shell", "internal/sites/sitelink", "internal/host/unit", "mesh/transport", "node/config"}},

	"cli/internal/deploy/difference": {pure: true, imports: []string{"internal/host/usertext", "internal/tomltext"}, external: []string{"github.com/BurntSushi/toml"}},

	"cli/internal/deploy":         {imports: []string{"internal/host/printable", "internal/host/shell", "internal/host/sitepath", "internal/host/atomicfile", "cli/internal/deploy/bundle", "cli/internal/deploy/difference", "cli/internal/deploy/plan", "cli/internal/deploy/release", "cli/internal/deploy/remote", "cli/internal/site", "internal/sites/fleet", "internal/sites/hubtrust", "internal/forecast", "internal/health", "internal/host/unit", "mesh/transport", "node/config"}},
	"cli/internal/deploy/plan":    {pure: true, imports: []string{"protocol", "internal/host/mounts/fate", "internal/host/unit/unitpath", "cli/internal/deploy/difference", "internal/forecast", "internal/health", "internal/host/shell", "internal/stan/stanmap"}},
	"cli/internal/deploy/release": {imports: []string{"cli/internal/deploy/plan", "protocol", "systemd"}},
	"cli/internal/deploy/bundle":  {imports: []string{"cli/internal/deploy/plan"}},
	"cli/internal/deploy/remote":  {imports: []string{"internal/forecast", "cli/internal/deploy/bundle", "cli/internal/deploy/plan", "internal/host/shell"}},

	"internal/sites/hubtrust":   {imports: []string{"internal/sites/sitelink"}},
	"internal/sites/fleet":      {imports: []string{"internal/sites/hubtrust", "internal/health", "internal/sites/sitelink", "internal/sites/sitereport", "internal/webpage"}},
	"internal/sites/sitelink":   {pure: true, imports: []string{"internal/sites/sitereport"}, external: []string{natsSchema}},
	"internal/sites/silentsite": {pure: true, imports: []string{"internal/health", "internal/sites/sitereport"}},
	"internal/sites/sitereport": {pure: true, imports: []string{"internal/host/printable", "internal/health"}},
	"internal/health":           {pure: true},

	"internal/sites/tunnel":      {imports: []string{"internal/host/printable", "internal/sites/sitelink", "internal/sites/sitereport", "internal/sites/tunnel/pipe"}},
	"internal/sites/tunnel/pipe": {pure: true, imports: []string{"internal/host/printable", "internal/sites/line"}},

	"cli/internal/migrate":           {imports: []string{"internal/consumerfilter", "internal/header", "cli/internal/migrate/jsclient", "internal/migrateapi", "internal/mqtt/mqttlog", "node/machine"}},
	"cli/internal/migrate/jsclient":  {imports: []string{"internal/migrateapi", "protocol"}},
	"cli/internal/migrate/natsstore": {imports: []string{"cli/internal/migrate/jsclient"}},
	"cli/internal/migrate/streaming": {imports: []string{"cli/internal/migrate/jsclient", "internal/migrateapi", "internal/stan/stanmap", "internal/stan/stanpb"}},

	"examples/pipeline":     {},
	"examples/atomic":       {},
	"examples/steady":       {},
	"examples/orders":       {},
	"packaging/tools/image": {}, // in a module of its own
	"test/container":        {}, // tests only
	"systemd":               {},
	"test/slowdisk":         {imports: []string{"test/servers"}},
	"test/slowline":         {},

	"test/internal/benchmark/must": {},
	"test/internal/benchmark":      {imports: []string{"test/internal/benchmark/must", "test/servers", "test/slowdisk"}},
	"test/bench":                   {imports: []string{"test/internal/benchmark", "test/internal/benchmark/must", "test/servers", "test/slowdisk"}}, // starts the binaries, as a user would
	"test/mqttbench":               {imports: []string{"internal/mqtt/packet", "test/internal/benchmark", "test/internal/benchmark/must", "test/servers", "test/slowline"}},
	"test/powerbench":              {imports: []string{"test/internal/benchmark", "test/internal/benchmark/must", "test/servers", "test/servers/mqttclient", "test/testdisk"}},
	"test/stanbench":               {imports: []string{"test/internal/benchmark", "test/internal/benchmark/must", "test/servers"}},
	"test/uplinkbench":             {imports: []string{"test/internal/benchmark", "test/internal/benchmark/must", "test/servers", "test/slowline"}},

	"test/torture": {imports: []string{
		"test/servers/farbroker", "test/servers/farbroker/farserver",
		"internal/host/bitrot", "internal/mqtt/packet", "test/servers", "test/servers/mqttclient", "test/servers/s3server", "test/slowline"}},
	"test/soak":               {imports: []string{"test/servers"}},
	"test/integration":        {},
	"test/differential":       {}, // tests only, which start whole nodes
	"test/regression":         {}, // tests only
	"test/clients":            {}, // tests only
	"test/mosquitto":          {}, // tests only
	"test/architecture":       {},
	"test/compat":             {}, // tests only
	"test/tier":               {},
	"test/internal/results":   {imports: []string{"test/tier"}},
	"test/wait":               {},
	"test/servers":            {imports: []string{"internal/host/ports", "test/ramdisk"}},
	"test/ramdisk":            {},
	"test/servers/inprocess":  {imports: []string{"node", "node/config", "test/servers", "test/wait"}},
	"test/servers/mqttclient": {imports: []string{"internal/mqtt/packet", "test/servers"}},
	"test/servers/natsserver": {imports: []string{"test/servers", "test/wait"}},
	"test/servers/s3server":   {imports: []string{"internal/host/ports", "test/servers", "test/testcert", "test/tier", "test/wait"}},
	"test/textforms":          {},
	"test/testcert":           {imports: []string{"node/config"}}, // for tests only
	"test/testdisk":           {},                                 // tests only; the product does not link it
}
