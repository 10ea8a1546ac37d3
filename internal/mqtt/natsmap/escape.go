package natsmap

import (
	"bytes"

	natsheader "holdfast/internal/header"
)

// emptyText stands for an empty name or value, since some parsers take an empty value for a missing field.
const emptyText = "%"

// reservedWords begin, with a hyphen, the names of the headers that mean something to NATS or to Holdfast.
var reservedWords = [][]byte{[]byte("Nats"), []byte("Nmqtt"), []byte("Holdfast"), []byte("Mqtt")}

func isReserved(name []byte) bool {
	first, _, hasHyphen := bytes.Cut(name, []byte("-"))
	for _, word := range reservedWords {
		if hasHyphen && bytes.EqualFold(first, word) {
			return true
		}
	}
	return false
}

func endsWithReservedWord(text []byte) bool {
	for _, word := range reservedWords {
		if len(text) >= len(word) && bytes.EqualFold(text[len(text)-len(word):], word) {
			return true
		}
	}
	return false
}

// fieldPart is the part of a header field in which a text stands.
type fieldPart int

const (
	inName fieldPart = iota
	inValue
)

// appendEscaped appends the text of a client, escaped as the package comment says.
func appendEscaped[T string | []byte](dst []byte, text T, part fieldPart) []byte {
	if len(text) == 0 {
		return append(dst, emptyText...)
	}
	for i := range len(text) {
		c := text[i]
		var plain bool
		switch {
		case c == '%':
			plain = false
		case c == '-':
			plain = !endsWithReservedWord(dst)
		case part == inName:
			plain = natsheader.IsToken(text[i : i+1])
		case c == ' ':
			plain = 0 < i && i < len(text)-1
		default:
			plain = ' ' < c && c <= '~'
		}
		if plain {
			dst = append(dst, c)
		} else {
			dst = appendHex(dst, '%', c)
		}
	}
	return dst
}

// unescape is the inverse of appendEscaped. The result may alias the text.
func unescape(text []byte) []byte {
	if string(text) == emptyText {
		return nil
	}
	if bytes.IndexByte(text, '%') < 0 {
		return text
	}
	plain := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		c := text[i]
		if c == '%' {
			if escaped, ok := leadingHex(text[i+1:]); ok {
				c = escaped
				i += 2
			}
		}
		plain = append(plain, c)
	}
	return plain
}
