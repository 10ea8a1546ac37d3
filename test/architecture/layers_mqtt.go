package architecture

// mqttLayers are the MQTT broker, from the wire format to the sockets.
var mqttLayers = map[string]layer{
	"internal/mqtt/packet":    {pure: true},
	"internal/mqtt/natsmap":   {pure: true, imports: []string{"internal/header", "internal/mqtt/packet"}},
	"internal/mqtt/sparkplug": {pure: true, external: []string{"google.golang.org/protobuf/encoding/protowire"}},

	serving + "broker/device": {pure: true, imports: []string{"internal/mqtt/packet"}},
}
