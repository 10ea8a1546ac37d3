package architecture

// programLayers are the public packages beside node, the commands and the test harnesses.
var programLayers = map[string]layer{
	"node/bus":        {imports: []string{serving + "header", "node/internal/embedding/natsprivate", "node/internal/serving/reserved", serving + "rights"}},
	"node/config":     {imports: []string{"internal/sitepath", "internal/tomltext", "node/internal/serving/definition", "node/machine", "internal/sitelink", "internal/sitereport", "internal/shell", "internal/stanmap", "internal/unit", "protocol", "mesh/transport", "wal"}},
	"internal/bitrot": {},
	"node/demo":       {imports: []string{"internal/bitrot", "node", "node/config"}},
	"node/offline":    {imports: []string{serving + "header", ops + "archive", ops + "archive/objects", ops + "backup", "node/config", "node/machine", "protocol", "wal"}},
	"":                {imports: []string{"internal/command/cli"}}, // main
	"internal/command/cli": {imports: []string{"internal/sitepath", "internal/atomicfile", "internal/command/deploy", "internal/command/deploy/bundle", "internal/command/deploy/remote", "internal/shell", "mesh/transport", "node", "node/config", "node/demo", "node/offline", "wal",
		"internal/fleet", "internal/tunnel", "internal/command/site", "internal/sitelink", "internal/sitereport", "internal/unit",
		"internal/command/migrate", "internal/command/migrate/jsclient", "internal/command/migrate/natsstore", "internal/command/migrate/streaming"}},

	"internal/webpage":  {},
	"internal/sitepath": {imports: []string{"internal/unit"}},

	"internal/command/site": {imports: []string{"internal/command/deploy/plan", "internal/sitepath", "internal/tomltext", "internal/atomicfile", "internal/shell", "internal/sitelink", "internal/unit", "mesh/transport", "node/config"}},

	"internal/command/deploy/difference": {pure: true, imports: []string{"internal/tomltext"}, external: []string{"github.com/BurntSushi/toml"}},

	"internal/command/deploy":         {imports: []string{"internal/shell", "internal/sitepath", "internal/atomicfile", "internal/command/deploy/bundle", "internal/command/deploy/difference", "internal/command/deploy/plan", "internal/command/deploy/release", "internal/command/deploy/remote", "internal/command/site", "internal/fleet", "internal/forecast", "internal/unit", "mesh/transport", "node/config"}},
	"internal/command/deploy/plan":    {pure: true, imports: []string{"internal/command/deploy/difference", "internal/forecast", "internal/health", "internal/shell", "internal/stanmap"}},
	"internal/command/deploy/release": {imports: []string{"internal/command/deploy/plan", "systemd"}},
	"internal/command/deploy/bundle":  {imports: []string{"internal/command/deploy/plan"}},
	"internal/command/deploy/remote":  {imports: []string{"internal/command/deploy/bundle", "internal/command/deploy/plan", "internal/shell"}},

	"internal/fleet":      {imports: []string{"internal/health", "internal/sitelink", "internal/sitereport", "internal/webpage"}},
	"internal/sitelink":   {pure: true, imports: []string{"internal/sitereport"}, external: []string{natsSchema}},
	"internal/sitereport": {pure: true, imports: []string{"internal/health"}},
	"internal/health":     {pure: true},

	"internal/tunnel":      {imports: []string{"internal/sitelink", "internal/sitereport", "internal/tunnel/pipe"}},
	"internal/tunnel/pipe": {pure: true, imports: []string{"internal/line"}},

	"internal/command/migrate":           {imports: []string{"internal/consumerfilter", "internal/command/migrate/jsclient", "internal/migrateapi", "node/machine"}},
	"internal/command/migrate/jsclient":  {imports: []string{"internal/migrateapi", "protocol"}},
	"internal/command/migrate/natsstore": {imports: []string{"internal/command/migrate/jsclient"}},
	"internal/command/migrate/streaming": {imports: []string{"internal/command/migrate/jsclient", "internal/migrateapi", "internal/stanmap", "internal/stanpb"}},

	"node/explore":    {imports: []string{"test/explore"}}, // released names
	"node/simulation": {imports: []string{"test/simulation"}},

	"examples/atomic":         {},
	"examples/steady":         {},
	"systemd":                 {},
	"test/bench":              {imports: []string{"test/servers"}}, // starts the binaries, as a user would
	"test/stanbench":          {imports: []string{"test/servers"}},
	"test/slowline":           {},
	"test/uplinkbench":        {imports: []string{"test/servers", "test/slowline"}},
	"test/torture":            {imports: []string{"internal/bitrot", "test/servers", "test/slowline"}},
	"test/soak":               {imports: []string{"test/servers"}},
	"test/integration":        {},
	"test/differential":       {}, // tests only, which start whole nodes
	"test/clients":            {}, // tests only
	"test/architecture":       {},
	"test/compat":             {}, // tests only
	"test/tier":               {},
	"test/wait":               {},
	"test/servers":            {imports: []string{"test/ramdisk"}},
	"test/ramdisk":            {},
	"test/servers/inprocess":  {imports: []string{"node", "node/config", "test/servers", "test/wait"}},
	"test/servers/natsserver": {imports: []string{"test/servers", "test/wait"}},
	"test/servers/s3server":   {imports: []string{"test/servers", "test/testcert", "test/tier", "test/wait"}},
	"test/testcert":           {imports: []string{"node/config"}}, // for tests only
	"test/testdisk":           {},                                 // tests only; the product does not link it
}
