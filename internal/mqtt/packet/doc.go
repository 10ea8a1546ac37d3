// Package packet encodes and decodes the control packets of MQTT 5, 3.1.1 and 3.1, in both directions.
//
// [Length] finds the end of a packet in a stream, [Decode] reads it, and [Append] writes one. Decode refuses every
// violation that the packet alone shows. It leaves these checks to its caller:
//
//   - whether the sender may send this type, reason code or property. For example, only a server may put a
//     subscription identifier into a PUBLISH (MQTT-3.3.4-6).
//   - the syntax of a topic filter, since a bad filter need not end the connection.
//   - whether a payload is UTF-8 as its format indicator claims, which a receiver need not check.
//
// Append writes the properties in the ascending order of their identifiers. User properties and subscription
// identifiers keep the order of their slices.
//
// Rules and sections are cited from MQTT 5, unless a comment names another version.
package packet
