// Package outbox holds the notices of messages that the leader has yet to propose.
//
// A stream may store the advisories of its account, the messages that another stream republishes, or
// the deliveries of a push consumer. The bytes of such a message must be in a log entry, so the leader
// has to propose it after the entry that caused it. It may fail in between.
//
// So the entry leaves a Notice in the account's outbox, which is replicated state. The leader builds
// the messages from the notices in their order, and proposes each in one batch with the command that
// removes its notice. A notice is therefore in the outbox exactly until its message is stored, and
// every leader continues with the first one. A notice that refers to a stored message keeps that
// message's entry in the log, even if the message is removed.
//
// From level 11 on, MQTT sessions get a device's republished message in the same way. An account in
// which neither a stream nor a session takes such messages gets no notices.
package outbox
