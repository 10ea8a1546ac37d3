package architecture

// The directories of node/internal, by subject.
const (
	embedding = "node/internal/embedding/"
	serving   = "node/internal/serving/"
	process   = "node/internal/process/"
	ops       = "node/internal/ops/"
)

// nodeLayers are package node and the parts that it starts. frontendLayers has the packages below serving.
var nodeLayers = map[string]layer{
	"node": {imports: []string{
		"internal/forecast", "internal/sitelink", "internal/tunnel", "mesh", "mesh/transport", "node/bus", "node/config", embedding + "natsembed", ops + "backup",
		ops + "bugreport", ops + "collect/peerreport", ops + "collect/statusbuilder", ops + "collect/workmeter",
		ops + "findings", ops + "monitor", ops + "monitor/stanz", ops + "monitorclient", ops + "nodestatus", process + "certs",
		process + "host", process + "peering", process + "reload", serving + "definition", "node/jetstream",
		"node/member", "protocol", "replication", "wal", serving + "streamcheck", "node/machine", "node/offline",
		serving + "httpapi", serving + "httpapi/listener", serving + "httpapi/logins", ops + "archive", ops + "archive/objects",
	}},

	serving + "httpapi": {imports: []string{
		"internal/consumerfilter", "internal/feature", "internal/webpage", "node/machine", ops + "nodestatus", serving + "header",
		serving + "httpapi/listener", serving + "httpapi/logins", serving + "reserved", serving + "rights",
		"internal/fleet", "internal/health", "internal/sitereport", ops + "collect/workmeter", ops + "findings",
	}},
	serving + "httpapi/listener": {},
	serving + "httpapi/logins":   {},

	embedding + "permit": {imports: []string{"internal/sitelink", "node/config", serving + "rights"}},
	embedding + "natsembed": {imports: []string{
		"internal/sitelink", "internal/sitepath", "internal/unit", "mesh/transport", "node/bus", "node/config", embedding + "natsprivate", embedding + "permit", serving + "definition",
		"internal/line", serving + "reserved", serving + "rights", "node/jetstream", "node/machine", "node/member", embedding + "sitegate",
	}},
	embedding + "natsprivate": {},
	embedding + "sitegate":    {imports: []string{"internal/sitelink", "internal/sitereport", embedding + "natsprivate", "internal/line"}},

	process + "certs": {imports: []string{"node/config"}},
	process + "host":  {},
	process + "peering": {imports: []string{
		"mesh", "mesh/transport", "node/config", embedding + "natsembed", process + "certs", process + "host",
		process + "reload", "node/member", "protocol",
	}},
	process + "reload": {imports: []string{"node/config", process + "host"}},

	ops + "archive":            {imports: []string{"internal/atomicfile", "internal/feature", "mesh", "node/config", "node/machine", ops + "archive/objects", ops + "backup", "protocol", "wal"}},
	ops + "archive/objects":    {imports: []string{"internal/atomicfile"}},
	ops + "backup":             {imports: []string{"internal/atomicfile", "node/machine", "protocol", "wal"}},
	ops + "bugreport":          {imports: []string{"node/config", ops + "monitorclient", "wal"}},
	ops + "collect/peerreport": {imports: []string{ops + "archive", ops + "collect/workmeter", ops + "findings", ops + "nodestatus"}},
	ops + "collect/statusbuilder": {imports: []string{
		"internal/health", "internal/sitereport", "internal/unit", "mesh", "node/config", embedding + "natsembed", ops + "collect/peerreport",
		ops + "archive", ops + "collect/streamstats", ops + "collect/workmeter", ops + "monitor", ops + "monitor/metrics",
		ops + "monitor/statuspage", ops + "nodestatus", process + "certs", process + "host", process + "peering",
		process + "reload", "node/jetstream", "node/machine", "node/member", "protocol", "replication", "wal",
		serving + "streamcheck", ops + "findings",
	}},
	ops + "collect/streamstats": {imports: []string{"internal/sitelink", "internal/consumerfilter", "node/machine", ops + "findings"}},
	ops + "findings":            {pure: true, imports: []string{"internal/sitelink", "internal/sitereport"}},
	ops + "collect/workmeter":   {imports: []string{serving + "frontend", "node/machine"}},
	ops + "monitor":             {imports: []string{"mesh", ops + "monitor/peeruid", ops + "nodestatus", serving + "definition", serving + "streamcheck"}},
	ops + "monitor/metrics": {imports: []string{
		"internal/health", ops + "collect/streamstats", ops + "collect/workmeter", ops + "findings", ops + "nodestatus", "node/machine",
	}},
	ops + "monitor/peeruid": {},
	ops + "monitor/stanz":   {imports: []string{"internal/stanmap", serving + "stan", "node/machine"}},
	ops + "monitor/statuspage": {imports: []string{
		"internal/webpage", ops + "collect/streamstats", ops + "collect/workmeter", ops + "monitor",
		ops + "nodestatus",
	}},
	ops + "monitorclient": {imports: []string{"mesh", ops + "nodestatus", serving + "definition", serving + "streamcheck", "protocol"}},
	ops + "nodestatus":    {imports: []string{"internal/health", "internal/sitereport", ops + "findings", serving + "frontend", "protocol"}},
}
