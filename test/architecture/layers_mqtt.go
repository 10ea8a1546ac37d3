package architecture

// mqttLayers are the MQTT broker, from the wire format to the sockets.
var mqttLayers = map[string]layer{
	"internal/mqtt/packet":    {pure: true},
	"internal/mqtt/natsmap":   {pure: true, imports: []string{"internal/feature", "internal/header", "internal/mqtt/packet"}},
	"internal/mqtt/sparkplug": {pure: true, external: []string{"google.golang.org/protobuf/encoding/protowire"}},

	"internal/mosquitto/access": {imports: []string{
		"internal/forecast", "internal/host/usertext",
		"internal/host/shell", "internal/mosquitto/conf", "internal/mosquitto/openssl", "internal/passwords",
		"internal/mqtt/mqttlog", "internal/mqtt/natsmap", "internal/mqtt/packet", "internal/mqtt/topictree",
	}},
	"internal/mosquitto/conf":    {pure: true},
	"internal/mosquitto/openssl": {},
	"internal/passwords":         {},

	"internal/mqtt/topictree": {pure: true, imports: []string{"internal/sorted"}},
	"internal/mqtt/mqttlog":   {pure: true, imports: []string{"protocol"}},

	"internal/mosquitto/database": {pure: true, imports: []string{"internal/mqtt/packet"}},
	"internal/mqtt/bridge": {pure: true, imports: []string{
		"internal/sites/sitereport",
		"internal/mqtt/mqttlog", "internal/mqtt/natsmap", "internal/mqtt/packet", "internal/mqtt/topictree",
	}},
	"internal/mqtt/bridge/bridgeconf": {imports: []string{
		"internal/host/usertext",
		"internal/mosquitto/conf", "internal/mqtt/bridge", "internal/mqtt/mqttlog", "internal/mqtt/natsmap", "internal/mqtt/packet",
		"internal/mosquitto/openssl", "internal/mqtt/bridge/bridgedial", "internal/mqtt/topictree",
	}},
	"internal/mqtt/bridge/bridgedial":  {imports: []string{"internal/mosquitto/openssl", "internal/mqtt/bridge"}},
	"test/servers/farbroker":           {pure: true, imports: []string{"internal/mqtt/packet"}},
	"test/servers/farbroker/farserver": {imports: []string{"test/servers/farbroker"}},

	machinePart + "mqtt": {pure: true, imports: []string{
		"internal/heap", "internal/sorted", "internal/losscause", "internal/mqtt/mqttlog", "internal/mqtt/packet", "internal/mqtt/topictree", "protocol",
		machinePart + "checkpoint", machinePart + "command", machinePart + "msgindex", machinePart + "msgstore", machinePart + "ram",
		"internal/feature", "internal/mqtt/natsmap", machinePart + "workbudget",
	}},
	"node/mqtt/broker/watch": {pure: true, external: []string{natsSchema}, imports: []string{"internal/mqtt/natsmap", "internal/mqtt/topictree"}},
	"node/mqtt/broker": {pure: true, external: []string{natsSchema, handedLogger}, imports: []string{
		"internal/mqtt/bridge", "node/mqtt/internal/bridging", "node/mqtt/broker/watch",
		"internal/header", "internal/heap", "internal/sorted", "internal/mqtt/mqttlog", "internal/mqtt/natsmap", "internal/mqtt/packet", "internal/mqtt/sparkplug", "internal/mqtt/topictree",
		"protocol", "node/machine", "node/mqtt/broker/device", "node/serving/frontend", "node/mqtt/conversion", "internal/reserved",
		"internal/mosquitto/conf", "node/mqtt/mosquittoimport",
	}},
	"node/mqtt/internal/bridging": {pure: true, external: []string{handedLogger}, imports: []string{
		"internal/header", "internal/host/shell", "internal/mqtt/bridge", "internal/mqtt/mqttlog", "internal/mqtt/natsmap",
		"internal/mqtt/packet", "internal/mqtt/topictree", "node/machine", "node/mqtt/broker/device", "node/serving/frontend",
	}},
	"node/mqtt/conversion": {pure: true, external: []string{natsSchema, handedLogger}, imports: []string{
		"internal/header", "internal/mqtt/mqttlog", "internal/mqtt/natsmap", "internal/mqtt/packet",
		"node/machine", "node/mqtt/broker/device", "node/serving/frontend", "node/mqtt/mqttgateway",
	}},
	"node/mqtt/mosquittoimport": {pure: true, imports: []string{
		"internal/mosquitto/database", "internal/mqtt/mqttlog", "internal/mqtt/natsmap", "internal/mqtt/packet", "node/machine", "node/serving/frontend",
	}},
	"node/mqtt/broker/device": {pure: true, imports: []string{"internal/mqtt/packet"}},
}
