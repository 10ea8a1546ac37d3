package natsmap

import (
	"fmt"
	"strings"

	"holdfast/internal/mqtt/packet"
)

const (
	// MaxLevels is the most levels that a topic or a filter may have. It bounds the depth of the trees that match them.
	// Mosquitto allows 200 separators, and a bridge may bring any of its topics.
	MaxLevels = 201

	// MaxSubjectBytes is the limit of the subject of a topic, and of the pattern of a filter. A NATS server closes a
	// connection whose control line exceeds max_control_line. By default that is 4,096 bytes for a client, such as a link,
	// and 16 times as much for a route or a leaf node. The limit leaves 1,024 bytes of the shorter line for a prefix, a
	// reply subject and the sizes.
	MaxSubjectBytes = 3072
)

const (
	emptyLevel = "/"
	escapedDot = "//"
	hexDigits  = "0123456789ABCDEF"
)

// Subject returns the subject of a topic name. An error is a [*packet.Error] with the reason TopicNameInvalid.
func Subject(topic string) (string, error) {
	if topic == "" || strings.ContainsAny(topic, "+#") {
		return "", &packet.Error{Reason: packet.TopicNameInvalid, Text: "the topic is empty or has a wildcard (MQTT-4.7.0-1, MQTT-4.7.3-1)"}
	}
	return translate(topic, "topic", packet.TopicNameInvalid)
}

// translate turns the levels of a topic or of a valid filter into tokens.
func translate(levels, kind string, reason packet.Reason) (string, error) {
	if n := strings.Count(levels, "/") + 1; n > MaxLevels {
		return "", &packet.Error{Reason: reason, Text: fmt.Sprintf("the %s has %d levels; use at most %d", kind, n, MaxLevels)}
	}
	subject := make([]byte, 0, MaxSubjectBytes) // on the stack
	for level := range strings.SplitSeq(levels, "/") {
		if len(subject) > 0 {
			subject = append(subject, '.')
		}
		subject = appendToken(subject, level)
	}
	if len(subject) > MaxSubjectBytes {
		text := fmt.Sprintf("the %s has %d bytes as a NATS subject; use at most %d", kind, len(subject), MaxSubjectBytes)
		return "", &packet.Error{Reason: reason, Text: text}
	}
	if string(subject) == levels {
		return levels, nil
	}
	return string(subject), nil
}

func appendToken(dst []byte, level string) []byte {
	switch level {
	case "":
		return append(dst, emptyLevel...)
	case "+":
		return append(dst, '*')
	case "#":
		return append(dst, '>')
	case "*", ">":
		return appendHex(dst, '+', level[0])
	}
	for i := range len(level) {
		switch c := level[i]; {
		case c == '.':
			dst = append(dst, escapedDot...)
		case breaksSubject(c):
			dst = appendHex(dst, '+', c)
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// breaksSubject reports whether a byte cannot stand in a subject. Whitespace splits a control line, and the NATS server
// reserves DEL in its index of subjects.
func breaksSubject(c byte) bool {
	return c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == '\f' || c == 0x7f || c == 0
}

// AppendTopic appends the topic of a subject to dst. It is the inverse of [Subject]. Like the gateway, it drops a single
// slash from any other subject. If the result is not a name that [packet.IsTopicName] accepts, it returns dst and false.
func AppendTopic(dst []byte, subject string) (topic []byte, ok bool) {
	topic = dst
	for more := true; more; {
		var token string
		token, subject, more = strings.Cut(subject, ".")
		topic = appendLevel(topic, token)
		if more {
			topic = append(topic, '/')
		}
	}
	if !packet.IsTopicName(topic[len(dst):]) {
		return dst, false
	}
	return topic, true
}

// appendLevel undoes only the escapes that appendToken writes. Any other "+" stays, and makes the topic invalid.
func appendLevel(dst []byte, token string) []byte {
	switch token {
	case "+2A":
		return append(dst, '*')
	case "+3E":
		return append(dst, '>')
	}
	for i := 0; i < len(token); i++ {
		c := token[i]
		switch c {
		case '/':
			if !strings.HasPrefix(token[i:], escapedDot) {
				continue
			}
			c = '.'
			i++
		case '+':
			if escaped, ok := leadingHex(token[i+1:]); ok && breaksSubject(escaped) {
				c = escaped
				i += 2
			}
		}
		dst = append(dst, c)
	}
	return dst
}

func appendHex(dst []byte, mark, c byte) []byte {
	return append(dst, mark, hexDigits[c>>4], hexDigits[c&0x0f])
}

// leadingHex returns the byte for which the first two characters of a text stand, if they are hex digits of either case.
func leadingHex[T string | []byte](text T) (c byte, ok bool) {
	if len(text) < 2 {
		return 0, false
	}
	for i := range 2 {
		digit := text[i]
		if 'a' <= digit && digit <= 'f' {
			digit -= 'a' - 'A'
		}
		value := strings.IndexByte(hexDigits, digit)
		if value < 0 {
			return 0, false
		}
		c = c<<4 | byte(value)
	}
	return c, true
}
