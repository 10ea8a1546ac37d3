package stanmap

import (
	"bytes"
	"encoding/hex"
	"strings"
	"unicode/utf8"
)

const (
	// ChannelKey is the key in a stream's metadata whose value names the channel that owns the stream.
	ChannelKey = "stan.channel"
	// ReplyField is the header field that holds the reply field of a published message.
	ReplyField = "Stan-Reply"
	// MaxChannelBytes is the length of the longest channel name.
	MaxChannelBytes = 1024

	// maxStreamBytes leaves space for a suffix in a stream's name.
	maxStreamBytes = 240
	reservedPrefix = "_STAN.channel."
)

// ValidChannel reports whether name is a literal subject in UTF-8, without a slash, a space or a
// control character.
func ValidChannel(name string) bool { return validName(name, false) }

// ValidPattern is ValidChannel for a name whose tokens may be the wildcards * and >.
func ValidPattern(pattern string) bool { return validName(pattern, true) }

func validName(name string, wildcards bool) bool {
	if len(name) > MaxChannelBytes || !utf8.ValidString(name) {
		return false
	}
	for more := true; more; {
		var token string
		token, name, more = strings.Cut(name, ".")
		if wildcards && (token == "*" || token == ">" && !more) {
			continue
		}
		if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r == 0x7f || r == '/' || r == '*' || r == '>' }) {
			return false
		}
	}
	return true
}

// StreamName returns the name of a channel's stream, unless another stream has that name already.
func StreamName(channel string) string {
	name := strings.NewReplacer(".", "_", `\`, "_").Replace(channel)
	return strings.ToValidUTF8(name[:min(len(name), maxStreamBytes)], "")
}

// Subject returns the subject of a channel's messages. It is the channel's name, unless the channel is
// private or its name begins like the subjects of NATS itself, on which no stream must listen.
func Subject(channel string, private bool) string {
	if private || strings.HasPrefix(channel, "$") || strings.HasPrefix(channel, "_") {
		return reservedPrefix + channel
	}
	return channel
}

// ReplyHeader returns the header block of a message with that reply field, or nil if it is empty.
func ReplyHeader(reply string) []byte { return AppendReplyHeader(nil, []byte(reply)) }

// AppendReplyHeader appends the result of ReplyHeader. The reply field may hold any bytes, so those
// that a header cannot carry are written as %XX.
func AppendReplyHeader(dst, reply []byte) []byte {
	if len(reply) == 0 {
		return dst
	}
	dst = append(dst, "NATS/1.0\r\n"+ReplyField+": "...)
	for i, c := range reply {
		if c <= ' ' || c >= 0x7f || c == '%' {
			dst = hex.AppendEncode(append(dst, '%'), reply[i:i+1])
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, "\r\n\r\n"...)
}

// DecodeReply returns the reply field that a value of ReplyField stands for.
func DecodeReply(value []byte) string {
	if bytes.IndexByte(value, '%') < 0 {
		return string(value)
	}
	reply := make([]byte, 0, len(value))
	for i := 0; i < len(value); i++ {
		if value[i] == '%' && i+2 < len(value) {
			if decoded, err := hex.AppendDecode(reply, value[i+1:i+3]); err == nil {
				reply, i = decoded, i+2
				continue
			}
		}
		reply = append(reply, value[i])
	}
	return string(reply)
}
