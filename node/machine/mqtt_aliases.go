package machine

import "holdfast/node/machine/internal/mqtt"

// The state of the MQTT broker (internal/mqtt), which callers only read.
type (
	// MQTTRegistry has the sessions and the retained messages of one account.
	MQTTRegistry = mqtt.Registry
	// MQTTSession is the state of one client ID.
	MQTTSession = mqtt.Session
	// MQTTDelivery is a message in the window of a session.
	MQTTDelivery = mqtt.Delivery
	// MQTTEvent is an effect of an entry on the sessions.
	MQTTEvent = mqtt.Event
)
