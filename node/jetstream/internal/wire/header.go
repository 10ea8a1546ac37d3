package wire

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/machine"
)

// AppendDirectHeader appends the header of a stored message, and then the lines that describe the
// message. It omits the empty line that ends a header.
func AppendDirectHeader(dst []byte, stream string, m *machine.Message, stored machine.Stored) []byte {
	dst = AppendHeaderStart(dst, WithoutTracing(m.Header))
	dst = AppendLine(dst, server.JSStream, stream)
	dst = AppendLine(dst, server.JSSubject, m.Subject)
	dst = AppendNumberLine(dst, server.JSSequence, stored.Seq)
	dst = append(dst, server.JSTimeStamp+": "...)
	dst = time.Unix(0, stored.Stamp).UTC().AppendFormat(dst, time.RFC3339Nano)
	return append(dst, CRLF...)
}

// AppendLine appends a field. The value may be foreign text.
func AppendLine[T string | []byte](dst []byte, name string, value T) []byte {
	dst = append(dst, name...)
	dst = append(dst, ": "...)
	return append(AppendText(dst, value), CRLF...)
}

// AppendText appends foreign text to a line. Each line break becomes a space, so that the text cannot begin a field.
func AppendText[T string | []byte](dst []byte, text T) []byte {
	dst = append(dst, text...)
	added := dst[len(dst)-len(text):]
	for i, c := range added {
		if c == '\r' || c == '\n' {
			added[i] = ' '
		}
	}
	return dst
}

// Status returns the header of a control message, for a code with its description. That may quote foreign text.
func Status(text string) string {
	return string(append(AppendText([]byte("NATS/1.0 "), text), CRLF+CRLF...))
}

func AppendNumberLine(dst []byte, name string, value uint64) []byte {
	dst = append(dst, name...)
	dst = append(dst, ": "...)
	dst = strconv.AppendUint(dst, value, 10)
	return append(dst, CRLF...)
}

const (
	HeaderLine = "NATS/1.0\r\n"
	CRLF       = "\r\n"
)

// AppendWithout appends a header to dst, without its status and without the lines that begin with one
// of the prefixes. It appends nothing if no line remains.
func AppendWithout(dst, header []byte, prefixes ...string) []byte {
	start := len(dst)
	dst = append(dst, HeaderLine...)
	for s := natsheader.Scan(header); s.NextLine(); {
		line := s.Line()
		if !slices.ContainsFunc(prefixes, func(prefix string) bool { return bytes.HasPrefix(line, []byte(prefix)) }) {
			dst = append(append(dst, line...), CRLF...)
		}
	}
	if len(dst)-start == len(HeaderLine) {
		return dst[:start]
	}
	return append(dst, CRLF...)
}

// WithHeader returns a header in which the first line named key has the given value. It adds such a
// line if there is none.
func WithHeader(header []byte, key, value string) []byte {
	if changed, ok := natsheader.Replace(header, key, AppendText(nil, value)); ok {
		return changed
	}
	return WithLine(header, key, value)
}

// WithoutTracing returns a header whose deliveries the NATS server does not trace. It would send each trace with the
// rights of this node. The server skips empty values and some lines, so every destination is disabled.
func WithoutTracing(header []byte) []byte {
	// Every delivery comes here, and the search for the word is faster than that for the field.
	if !bytes.Contains(header, []byte(server.MsgTraceDest)) || natsheader.Index(header, server.MsgTraceDest) < 0 {
		return header
	}
	dropsDelivery := natsheader.Index(header, server.MsgTraceOnly) >= 0 // also if the destination is invalid
	untraced := []byte(HeaderLine)
	for s := natsheader.Scan(header); s.NextLine(); {
		isDestination := string(s.Name()) == server.MsgTraceDest
		if isDestination && (dropsDelivery || server.IsValidPublishSubject(string(bytes.Trim(s.Value(), " \t")))) {
			untraced = AppendLine(untraced, server.MsgTraceDest, server.MsgTraceDestDisabled)
		} else {
			untraced = append(append(untraced, s.Line()...), CRLF...)
		}
	}
	return append(untraced, CRLF...)
}

// AppendHeaderStart appends the lines of header to dst, without the empty line that ends them. For an
// empty header it appends only the version line.
func AppendHeaderStart(dst, header []byte) []byte {
	if len(header) > 0 && !bytes.HasSuffix(header, []byte(CRLF+CRLF)) { // the next field would join its last line
		header = AppendWithout(nil, header)
	}
	if len(header) < len(HeaderLine)+len(CRLF) {
		return append(dst, HeaderLine...)
	}
	return append(dst, header[:len(header)-len(CRLF)]...)
}

// AppendHeadersOnly appends the header of a delivery without payload: the published header, and the
// size of the omitted payload.
func AppendHeadersOnly(dst, header []byte, payloadSize int) []byte {
	return append(AppendNumberLine(AppendHeaderStart(dst, header), server.JSMsgSize, uint64(payloadSize)), CRLF...)
}

// WithLine returns a copy of a header with one more line. The header may be empty.
func WithLine(header []byte, name, value string) []byte {
	return append(AppendLine(AppendHeaderStart(nil, header), name, value), CRLF...)
}

// StripAPILevel returns the header of a batch's message without its required API level. It returns
// false if that level is higher than this server's.
func StripAPILevel(header []byte) (rest []byte, ok bool) {
	if len(natsheader.Value(header, server.JSRequiredApiLevel)) == 0 {
		return header, true
	}
	if RequiresHigherLevel(header) {
		return header, false
	}
	return AppendWithout(nil, header, server.JSRequiredApiLevel+":"), true
}

// RequiresHigherLevel reports whether a request asks for a higher API level than this server's.
func RequiresHigherLevel(header []byte) bool {
	if len(header) == 0 {
		return false
	}
	value := natsheader.Value(header, server.JSRequiredApiLevel)
	if len(value) == 0 {
		return false
	}
	level, err := strconv.Atoi(string(value))
	return err != nil || level > server.JSApiLevel
}
