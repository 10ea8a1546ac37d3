package natsmap

import (
	"bytes"
	"math"
	"strconv"

	natsheader "holdfast/internal/header"
	"holdfast/internal/mqtt/packet"
)

const (
	crlf       = "\r\n"
	blockStart = "NATS/1.0" + crlf + fieldQoS + ":"

	fieldQoS             = "Nmqtt-Pub"
	fieldPayloadFormat   = "Mqtt-Payload-Format"
	fieldContentType     = "Mqtt-Content-Type"
	fieldResponseTopic   = "Mqtt-Response-Topic"
	fieldCorrelationData = "Mqtt-Correlation-Data"
	fieldUserPrefix      = "Mqtt-User-"
)

// AppendHeader appends the header block of a message from a device. p may be nil. Properties that belong to a connection
// or a subscription, such as a topic alias, are left out. Escaping can triple the size of a property.
func AppendHeader(dst []byte, qos byte, p *packet.Properties) []byte {
	dst = append(dst, blockStart...)
	dst = append(dst, '0'+qos)
	if p != nil {
		dst = appendProperties(dst, p)
	}
	return append(dst, crlf+crlf...)
}

// appendProperties begins each field with the end of the line before it.
func appendProperties(dst []byte, p *packet.Properties) []byte {
	if p.PayloadFormat != nil {
		dst = append(dst, crlf+fieldPayloadFormat+": "...)
		dst = strconv.AppendUint(dst, uint64(*p.PayloadFormat), 10)
	}
	if p.MessageExpiry != nil {
		dst = append(dst, crlf+FieldMessageExpiry+": "...)
		dst = strconv.AppendUint(dst, uint64(*p.MessageExpiry), 10)
	}
	if p.ContentType != nil {
		dst = append(dst, crlf+fieldContentType+": "...)
		dst = appendEscaped(dst, *p.ContentType, inValue)
	}
	if p.ResponseTopic != "" {
		dst = append(dst, crlf+fieldResponseTopic+": "...)
		dst = appendEscaped(dst, p.ResponseTopic, inValue)
	}
	if p.CorrelationData != nil {
		dst = append(dst, crlf+fieldCorrelationData+": "...)
		dst = appendEscaped(dst, p.CorrelationData, inValue)
	}
	for _, user := range p.User {
		dst = append(dst, crlf+fieldUserPrefix...)
		dst = appendEscaped(dst, user.Name, inName)
		dst = append(dst, ": "...)
		dst = appendEscaped(dst, user.Value, inValue)
	}
	return dst
}

// ReadHeader returns the message properties in a header block, or nil if there are none. The result does not alias the block.
//
// A NATS client may have written the block. So a field that MQTT cannot carry is skipped, and the first valid field counts
// where only one is allowed. Every field without a reserved prefix becomes a user property as it stands.
func ReadHeader(header []byte) *packet.Properties {
	if isPlain(header) {
		return nil
	}
	var p packet.Properties
	found := false
	for s := natsheader.Scan(header); s.Next(); {
		if readField(&p, s.Name(), trimmed(s.Value())) {
			found = true
		}
	}
	if !found {
		return nil
	}
	return new(p)
}

// isPlain reports whether a block has only the QoS, as most have.
func isPlain(header []byte) bool {
	return len(header) == len(blockStart)+len("0")+2*len(crlf) && bytes.HasPrefix(header, []byte(blockStart))
}

// readField reports whether it has added a field to p.
func readField(p *packet.Properties, name, value []byte) bool {
	switch string(name) {
	case fieldPayloadFormat:
		format, ok := decimal(value)
		if !ok || format > 1 || p.PayloadFormat != nil {
			return false
		}
		p.PayloadFormat = new(byte(format))
	case FieldMessageExpiry:
		seconds, ok := decimal(value)
		if !ok || p.MessageExpiry != nil {
			return false
		}
		p.MessageExpiry = new(seconds)
	case fieldContentType:
		text := unescape(value)
		if !packet.IsString(text) || p.ContentType != nil {
			return false
		}
		p.ContentType = new(string(text))
	case fieldResponseTopic:
		topic := unescape(value)
		if !packet.IsTopicName(topic) || p.ResponseTopic != "" {
			return false
		}
		p.ResponseTopic = string(topic)
	case fieldCorrelationData:
		data := unescape(value)
		if len(data) > packet.MaxStringBytes || p.CorrelationData != nil {
			return false
		}
		p.CorrelationData = append([]byte{}, data...)
	default:
		return readUserProperty(p, name, value)
	}
	return true
}

func readUserProperty(p *packet.Properties, name, value []byte) bool {
	if escapedName, isUser := bytes.CutPrefix(name, []byte(fieldUserPrefix)); isUser {
		name = unescape(escapedName)
		value = unescape(value)
	} else if isReserved(name) {
		return false
	}
	if !packet.IsString(name) || !packet.IsString(value) {
		return false
	}
	p.User = append(p.User, packet.UserProperty{Name: string(name), Value: string(value)})
	return true
}

// QoS returns the QoS with which a device has published a message. fromDevice is false if the block names no valid QoS.
func QoS(header []byte) (qos byte, fromDevice bool) {
	value, isFirst := bytes.CutPrefix(header, []byte(blockStart))
	if isFirst && len(value) > 0 && bytes.HasPrefix(value[1:], []byte(crlf)) {
		value = value[:1]
	} else {
		value = trimmed(natsheader.Value(header, fieldQoS))
	}
	if len(value) != 1 || value[0] < '0' || value[0] > '2' {
		return 0, false
	}
	return value[0] - '0', true
}

// FieldRetain says that a device has set the flag RETAIN. The sites and bridges that copy such a message retain it too.
const FieldRetain = "Mqtt-Retain"

const retainedLine = FieldRetain + ": 1" + crlf

// MarkRetained adds the flag RETAIN to a result of [AppendHeader], which it may overwrite.
func MarkRetained(header []byte) []byte {
	return append(header[:len(header)-len(crlf)], retainedLine+crlf...)
}

// IsRetained reports whether a header block has the mark of [MarkRetained].
func IsRetained(header []byte) bool { return bytes.Contains(header, []byte(crlf+retainedLine)) }

const (
	// FieldMessageExpiry has the message expiry interval, in seconds.
	FieldMessageExpiry = "Mqtt-Message-Expiry"
	// FieldExpired says that a message with the interval 0 had expired before it was stored, so no device gets it.
	// That interval alone lets a message pass during its first second, and Mosquitto reads it as "never".
	FieldExpired = "Mqtt-Expired"
)

// HasExpired reports whether a header block has [FieldExpired].
func HasExpired(header []byte) bool { return natsheader.Value(header, FieldExpired) != nil }

// MessageExpiry returns the message expiry interval that [ReadHeader] would return, without allocating.
func MessageExpiry(header []byte) (seconds uint32, ok bool) {
	if isPlain(header) {
		return 0, false
	}
	for s := natsheader.Scan(header); !ok && s.Next(); {
		if string(s.Name()) == FieldMessageExpiry {
			seconds, ok = decimal(trimmed(s.Value()))
		}
	}
	return seconds, ok
}

func trimmed(value []byte) []byte { return bytes.Trim(value, " \t") }

// decimal reads a number of 32 bits. Unlike strconv, it does not allocate for a bad one.
func decimal(digits []byte) (n uint32, ok bool) {
	var sum uint64
	for _, digit := range digits {
		sum = sum*10 + uint64(digit-'0')
		if digit < '0' || digit > '9' || sum > math.MaxUint32 {
			return 0, false
		}
	}
	return uint32(sum), len(digits) > 0
}
