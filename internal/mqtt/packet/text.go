package packet

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxStringBytes is the limit of a string or of binary data in a packet (sections 1.5.4 and 1.5.6).
const MaxStringBytes = 1<<16 - 1

// SharePrefix begins the filter of a shared subscription (MQTT-4.8.2-1).
const SharePrefix = "$share/"

// IsString reports whether a packet can carry a text. It must be UTF-8 without surrogates (MQTT-1.5.4-1) and
// without NUL (MQTT-1.5.4-2).
func IsString(text []byte) bool {
	return len(text) <= MaxStringBytes && utf8.Valid(text) && bytes.IndexByte(text, 0) < 0
}

// IsTopicName reports whether [Decode] accepts a text as a topic name. It is not empty (MQTT-4.7.3-1), and has no
// wildcard (MQTT-3.3.2-2), control character or non-character.
func IsTopicName(text []byte) bool { return len(text) > 0 && isName(text) && !hasWildcard(text) }

// IsClientID reports whether a CONNECT may have that client ID.
func IsClientID(text []byte) bool { return isName(text) }

func hasWildcard[T string | []byte](text T) bool {
	for i := range len(text) {
		if text[i] == '+' || text[i] == '#' {
			return true
		}
	}
	return false
}

// isName is IsString for a topic, a filter or a client ID. It also refuses the control characters and the
// non-characters, which section 1.5.4 leaves to the receiver.
func isName(text []byte) bool {
	for i := 0; i < len(text); {
		if ' ' <= text[i] && text[i] <= '~' {
			i++
			continue
		}
		r, size := utf8.DecodeRune(text[i:])
		i += size
		if isDisallowed(r) {
			return false
		}
	}
	return len(text) <= MaxStringBytes && utf8.Valid(text)
}

func isDisallowed(r rune) bool {
	isNonCharacter := 0xfdd0 <= r && r <= 0xfdef || r&0xfffe == 0xfffe
	return isNonCharacter || unicode.IsControl(r)
}

// ReplaceControls puts a space in the place of each character at which a receiver may hang up (section 1.5.4). p may be nil.
// It leaves the response topic alone, which must pass [IsTopicName].
func ReplaceControls(p *Properties) {
	if p == nil {
		return
	}
	if p.ContentType != nil {
		*p.ContentType = strings.Map(controlToSpace, *p.ContentType)
	}
	for i, u := range p.User {
		p.User[i] = UserProperty{Name: strings.Map(controlToSpace, u.Name), Value: strings.Map(controlToSpace, u.Value)}
	}
	p.AssignedClientID = strings.Map(controlToSpace, p.AssignedClientID)
	p.ReasonString = strings.Map(controlToSpace, p.ReasonString)
}

func controlToSpace(r rune) rune {
	if isDisallowed(r) {
		return ' '
	}
	return r
}
