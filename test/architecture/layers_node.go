package architecture

// nodeLayers are package node and the parts that it starts. frontendLayers has the packages below serving.
var nodeLayers = map[string]layer{
	"node": {imports: []string{
		"internal/mqtt/bridge", "internal/mqtt/bridge/bridgeconf", "internal/mqtt/bridge/bridgedial",
		"internal/host/container", "internal/mqtt/mqttlog", "internal/mqtt/topictree", "node/mqtt/broker", "node/mqtt/broker/device", "node/process/impact", "internal/sites/fleet", "internal/sites/sitereport", "node/recovery/recorder", "internal/host/beacon", "internal/forecast", "internal/host/mounts", "internal/sites/sitelink", "internal/sites/tunnel", "mesh", "mesh/transport", "node/nats/bus", "node/config", "node/embedding/natsembed", "node/recovery/backup",
		"internal/activity", "node/status/bugreport", "node/status/collect/peerreport", "node/status/collect/statusbuilder", "node/status/collect/workmeter",
		"node/status/findings", "node/status/monitor", "node/status/monitor/stanz", "node/status/monitorclient", "node/status/nodestatus", "node/process/certs",
		"node/edits", "internal/host", "node/process/peering", "node/process/reload", "node/serving/definition", "node/jetstream",
		"node/member", "protocol", "replication", "wal", "node/serving/streamcheck", "node/machine", "node/offline",
		"node/httpapi", "node/httpapi/listener", "node/httpapi/logins", "node/recovery/archive", "node/recovery/archive/objects",
		"node/mqtt/mosquittoimport", "node/status/collect/clients", "node/status/collect/streamstats", "node/status/collect/topics",
		"internal/host/shell", "internal/mosquitto/database", "node/serving/ratelimit", "node/status/collect/history",
		"node/status/journal", "node/status/events", "internal/feature", "internal/host/mounts", "node/serving/frontend",
	}},

	"node/httpapi": {imports: []string{
		"internal/mqtt/bridge", "internal/sites/sitelink",
		"internal/host/timetext", "node/httpapi/internal/readings", "node/status/silence",
		"internal/mqtt/natsmap", "internal/mqtt/topictree", "node/mqtt/broker/watch",
		"internal/consumerfilter", "internal/feature", "internal/webpage", "node/machine", "node/status/nodestatus", "internal/header",
		"node/httpapi/listener", "node/httpapi/logins", "node/serving/ratelimit", "internal/reserved", "node/serving/rights",
		"internal/sites/fleet", "internal/health", "internal/sites/sitereport", "node/status/collect/streamstats", "node/status/findings",
		"node/mqtt/broker", "node/status/collect/history", "node/status/collect/clients", "node/status/collect/topics", "node/status/events",
	}},
	"node/httpapi/internal/readings": {imports: []string{"internal/header"}},

	"node/httpapi/listener":  {imports: []string{"internal/host/ports"}},
	"node/httpapi/logins":    {},
	"node/serving/ratelimit": {imports: []string{"internal/mosquitto/conf"}},

	"internal/natsfile":              {imports: []string{"internal/host/usertext"}},
	"node/embedding/internal/permit": {imports: []string{"internal/mqtt/natsmap", "internal/sites/sitelink", "node/config", "node/serving/rights"}},
	"node/embedding/natsembed": {imports: []string{
		"internal/forecast", "internal/host/usertext",
		"internal/mqtt/bridge/bridgeconf", "internal/host/shell",
		"internal/health", "internal/sites/sitelink", "internal/host/sitepath", "internal/host/unit", "mesh/transport", "node/nats/bus", "node/config", "internal/natsfile", "node/nats/natsprivate", "node/embedding/internal/permit", "node/serving/definition",
		"internal/sites/line", "node/nats/sockets", "node/serving/ratelimit", "internal/reserved", "node/serving/rights", "node/jetstream", "node/machine", "node/member", "node/embedding/internal/sitegate",
		"node/nats/clientguard", "node/mqtt/mqttport", "node/mqtt/broker/device", "internal/mqtt/mqttlog", "internal/mqtt/natsmap", "internal/mqtt/topictree", "node/serving/frontend",
		"internal/header", "internal/host/ports", "internal/mosquitto/access", "internal/mosquitto/conf", "internal/sites/sitereport", "internal/host",
	}},
	"node/nats/natsprivate": {imports: []string{"internal/mqtt/natsmap", "internal/passwords"}},
	"node/nats/sockets":     {},
	"node/nats/clientguard": {imports: []string{"node/nats/natsprivate"}},
	"node/mqtt/mqttport": {imports: []string{
		"node/nats/clientguard", "node/serving/ratelimit", "internal/mqtt/sparkplug", "node/nats/sockets",
		"internal/header", "internal/host/ports", "internal/mqtt/natsmap", "internal/mqtt/packet", "node/nats/bus", "node/nats/natsprivate", "node/mqtt/broker/device",
		"internal/sites/sitelink", "internal/host/printable", "internal/mosquitto/access", "internal/mosquitto/conf", "internal/passwords",
	}},
	"node/embedding/internal/sitegate": {imports: []string{"internal/header", "internal/host/ports", "internal/sites/sitelink", "internal/sites/sitereport", "node/nats/natsprivate", "internal/sites/line"}},

	"node/process/certs": {imports: []string{"node/config"}},
	"node/edits": {imports: []string{
		"internal/mqtt/mqttlog",
		"internal/forecast", "internal/host/mounts", "internal/sites/fleet", "internal/sites/sitelink", "internal/sites/sitereport",
		"node/config", "node/machine", "node/member", "node/embedding/natsembed", "node/process/impact", "node/process/reload",
		"node/serving/definition", "node/status/collect/peerreport", "node/status/nodestatus",
	}},
	"node/process/impact": {imports: []string{
		"internal/host/shell", "internal/mosquitto/conf",
		"internal/forecast", "internal/host/mounts", "internal/host/mounts/fate", "internal/host/ports", "internal/host/sitepath", "internal/host/unit",
		"internal/sites/fleet", "internal/sites/hubtrust", "internal/sites/sitelink", "mesh/transport", "node/config", "wal",
		"node/embedding/natsembed", "node/recovery/archive", "node/recovery/archive/objects", "node/serving/definition",
	}},
	"internal/host": {},
	"node/process/peering": {imports: []string{
		"mesh", "mesh/transport", "node/config", "node/embedding/natsembed", "node/process/certs", "internal/host",
		"node/process/reload", "node/member", "protocol", "internal/host/ports",
	}},
	"node/process/reload": {imports: []string{"node/config", "internal/host"}},

	"node/recovery/record":          {imports: []string{"internal/forecast", "internal/host/atomicfile", "internal/host/mounts", "mesh", "protocol"}},
	"node/recovery/archive":         {imports: []string{"node/recovery/record", "internal/host/atomicfile", "internal/host/mounts", "internal/feature", "mesh", "node/config", "node/machine", "node/recovery/archive/objects", "node/recovery/backup", "protocol", "wal"}},
	"node/recovery/archive/objects": {imports: []string{"internal/host/usertext", "internal/host/atomicfile"}},
	"node/recovery/backup":          {imports: []string{"internal/host/usertext", "internal/host/atomicfile", "node/machine", "protocol", "wal"}},
	"node/status/bugreport":         {imports: []string{"internal/natsfile", "internal/host/usertext", "node/config", "node/status/monitorclient", "wal"}},
	"node/status/collect/peerreport": {imports: []string{
		"node/status/silence", "internal/mqtt/bridge", "internal/sites/silentsite",
		"internal/forecast", "internal/mqtt/mqttlog", "node/recovery/archive", "node/status/collect/workmeter", "node/status/findings", "node/status/nodestatus", "protocol"}},
	"node/recovery/recorder": {imports: []string{"internal/forecast", "internal/host/atomicfile", "internal/host/mounts", "mesh", "node/config", "node/machine",
		"node/member", "node/recovery/archive", "node/recovery/backup", "node/recovery/record", "protocol", "replication", "wal"}},
	"node/status/collect/statusbuilder": {imports: []string{
		"node/status/silence", "internal/mqtt/bridge", "internal/sites/silentsite", "node/stan",
		"internal/forecast", "node/recovery/record", "internal/host/mounts", "internal/host/shell", "internal/host/unit/unitpath",
		"internal/health", "internal/sites/sitelink", "internal/sites/sitereport", "internal/host/unit", "mesh", "node/config", "node/embedding/natsembed", "node/status/collect/peerreport",
		"node/recovery/archive", "node/status/collect/streamstats", "node/status/collect/workmeter", "node/status/monitor", "node/status/internal/metrics",
		"node/status/collect/history", "node/status/internal/statuspage", "node/status/nodestatus", "node/process/certs", "internal/host", "node/process/peering",
		"node/process/reload", "node/serving/definition", "node/jetstream", "node/machine", "node/member", "protocol", "replication", "wal",
		"node/mqtt/broker", "node/serving/ratelimit", "node/serving/streamcheck", "node/status/findings", "internal/mqtt/mqttlog",
	}},
	"node/status/collect/clients": {imports: []string{
		"node/mqtt/broker/watch",
		"internal/mqtt/natsmap", "internal/mqtt/packet", "node/machine", "node/mqtt/broker", "node/mqtt/mqttport",
		"internal/host/shell", "node/status/collect/streamstats", "node/status/events", "node/status/findings", "node/status/nodestatus",
	}},
	"node/status/collect/topics":      {imports: []string{"internal/host/shell", "internal/mqtt/natsmap", "internal/mqtt/topictree", "node/machine", "node/mqtt/broker", "node/status/collect/streamstats", "node/status/nodestatus"}},
	"node/status/collect/streamstats": {imports: []string{"node/status/silence", "internal/mqtt/mqttlog", "internal/mqtt/natsmap", "node/status/nodestatus", "internal/sites/sitelink", "internal/consumerfilter", "node/machine", "node/status/findings"}},
	"node/status/findings":            {pure: true, imports: []string{"node/machine", "node/status/silence", "internal/health", "internal/host/shell", "internal/mosquitto/conf", "internal/mqtt/mqttlog", "internal/mqtt/natsmap", "internal/sites/sitelink", "internal/sites/sitereport"}},
	"node/status/collect/history":     {imports: []string{"node/status/collect/workmeter", "node/status/findings", "node/status/journal"}},
	"node/status/collect/workmeter":   {imports: []string{"node/serving/frontend", "node/machine"}},
	"node/status/monitor": {imports: []string{
		"internal/health", "internal/mqtt/bridge", "internal/mqtt/mqttlog", "internal/mosquitto/database", "node/status/events",
		"internal/host/container", "internal/host/ports", "internal/host/shell", "node/process/impact", "internal/forecast", "mesh", "node/status/internal/peeruid", "node/status/nodestatus", "node/serving/definition", "node/serving/streamcheck"}},
	"node/status/internal/metrics": {imports: []string{
		"internal/mqtt/bridge", "node/serving/ratelimit",
		"internal/health", "internal/mqtt/mqttlog", "node/status/collect/streamstats", "node/status/collect/workmeter", "node/status/findings", "node/status/nodestatus", "node/machine",
	}},
	"node/status/internal/peeruid": {},
	"node/status/monitor/stanz":    {imports: []string{"node/status/monitor", "internal/stan/stanmap", "node/stan", "node/machine"}},
	"node/status/internal/statuspage": {imports: []string{
		"internal/webpage", "node/status/collect/streamstats", "node/status/collect/history", "node/status/monitor",
		"node/status/nodestatus",
	}},
	"node/status/silence": {pure: true, imports: []string{"node/machine"}},
	"node/status/events":  {imports: []string{"internal/health", "internal/host/printable"}},
	"node/status/monitorclient": {imports: []string{
		"internal/stan/stanmap", "internal/mqtt/bridge", "internal/mqtt/mqttlog", "node/status/events",
		"node/process/impact", "internal/feature", "internal/forecast", "internal/health", "mesh", "node/config", "node/status/nodestatus", "node/serving/definition", "node/serving/streamcheck", "protocol"}},
	"internal/activity": {pure: true},
	"node/status/journal": {imports: []string{
		"node/machine", "node/status/findings", "node/status/silence", "internal/sites/silentsite", "internal/sites/sitereport", "node/status/events", "node/status/nodestatus", "internal/health", "internal/host/atomicfile", "wal"}},
	"node/status/nodestatus": {imports: []string{
		"node/status/silence", "internal/mqtt/bridge", "internal/activity", "internal/host/printable", "internal/sites/silentsite", "internal/mosquitto/conf",
		"internal/health", "internal/host/shell", "internal/sites/sitereport", "node/status/findings", "node/serving/frontend", "protocol"}},
}
