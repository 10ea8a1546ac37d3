// Package natsmap translates MQTT topics, filters and message properties to NATS subjects, patterns and headers, and back.
//
// The state machine uses this package on stored messages. A change to a result therefore changes the meaning of log
// entries.
//
// # Subjects
//
// Each level of a topic becomes one token of a subject. The first three rules are those of nats-server's MQTT gateway.
//
//	a/b           a.b
//	/a//b/        /.a./.b./        an empty level is "/"
//	v1.2          v1//2            a dot is "//"
//	living room   living+20room    whitespace and DEL are "+" and two upper-case hex digits
//	a/*/>         a.+2A.+3E        so are the levels that NATS would take for wildcards
//
// No topic name has a "+", so two topics never share a subject.
//
// # Headers
//
// A message from a device has a header block with these lines, in this order. Only the first two are always there.
//
//	NATS/1.0
//	Nmqtt-Pub:1                            the QoS, without a space, as the gateway writes it
//	Holdfast-Order:...                     only with QoS 0 in a cluster; see [Order]
//	Mqtt-Payload-Format: 1                 0 for bytes, 1 for UTF-8
//	Mqtt-Message-Expiry: 60                seconds
//	Mqtt-Content-Type: application/json
//	Mqtt-Response-Topic: replies/pump 7    an MQTT topic, not a subject
//	Mqtt-Correlation-Data: %00%01id
//	Mqtt-User-unit: %C2%B0C                one line for each user property, in order
//	Mqtt-Retain: 1                         the flag RETAIN
//	Mqtt-Origin: 5f3a90c1                  only if a source could bring the message back; see [WithOrigin]
//	Mqtt-Waited: 12                        a source adds it to a message that expires; see [Waited]
//	Mqtt-Expired: 1                        an import adds it to a message that has expired; see [FieldExpired]
//
// In a value, and in the name of a user property, these bytes are written as "%" and two hex digits:
//
//   - "%" itself, and every byte that is not printable ASCII;
//   - a space at the start or the end of a value;
//   - in a name, every byte that a token of RFC 9110 cannot have, such as a colon or a space;
//   - the hyphen after "Nats", "Nmqtt", "Holdfast" or "Mqtt" in any case. Even a parser that searches the whole block
//     for the name of a reserved header thus cannot find it in the text of a client.
//
// An empty name or value is written as a single "%". On reading, any other "%" without two hex digits stands for itself.
package natsmap
