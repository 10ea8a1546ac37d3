package architecture

// mqttLayers are the MQTT broker, from the wire format to the sockets.
var mqttLayers = map[string]layer{
	"internal/mqtt/packet": {pure: true},

	serving + "broker/device": {pure: true, imports: []string{"internal/mqtt/packet"}},
}
