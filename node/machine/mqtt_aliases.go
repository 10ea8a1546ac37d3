package machine

import "holdfast/node/machine/internal/mqtt"

// The state of the MQTT broker (internal/mqtt), which callers only read.
type (
	// MQTTRegistry has the sessions and the retained messages of one account.
	MQTTRegistry = mqtt.Registry
	// MQTTSession is the state of one client ID.
	MQTTSession = mqtt.Session
	// MQTTGroup is a shared subscription.
	MQTTGroup = mqtt.Group
	// MQTTCount is the losses or the refusals of one client, by one cause.
	MQTTCount = mqtt.Count
	// MQTTDelivery is a message in the window of a session.
	MQTTDelivery = mqtt.Delivery
	// MQTTEvent is an effect of an entry on the sessions.
	MQTTEvent = mqtt.Event
)
