// Package outbox stores the advisories, republished messages and push deliveries that a stream of the
// same account takes. The NATS server does not return a front end's own messages, and a message that
// only the leader knows of would be lost with the leader. So the state machine keeps a notice of each
// (machine.Outbox), and a [Drainer] turns the notices into messages, once and in order.
// It also queues a device's republished message for the MQTT sessions, unless its new stream does that.
//
// While the node leads, the caller calls Flush after each applied entry and each round, and
// BeforeClose when a batch closes. All calls come from the front end's goroutine.
package outbox
