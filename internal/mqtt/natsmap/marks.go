package natsmap

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"

	natsheader "holdfast/internal/header"
)

// This file has the fields with which brokers describe a message to each other.

const (
	// FieldLogged says that the log has the message; see bus.LoggedMark.
	FieldLogged = "Holdfast-Logged"
	fieldOrder  = "Holdfast-Order"
	fieldOrigin = "Mqtt-Origin"
	// fieldBridge names the bridge that has brought a message.
	fieldBridge = "Mqtt-Bridge"
	// FieldWaited has the seconds that [Waited] returns.
	FieldWaited = "Mqtt-Waited"

	qosLineBytes = len(blockStart + "0" + crlf)
)

// Void renames the fields that only a broker may write, in place: the last letter of each name becomes an underscore.
// It first calls isOfClient if there is such a field, and changes nothing unless that returns true.
func Void(header []byte, isOfClient func() bool) {
	for s := natsheader.Scan(header); s.Next(); {
		switch name := s.Name(); string(name) {
		case fieldQoS, FieldLogged, fieldOrder, fieldOrigin, fieldBridge, FieldWaited:
			if !isOfClient() {
				return
			}
			name[len(name)-1] = '_'
		}
	}
}

// Order is the place of a message with QoS 0 among the entries of a log, and among the messages of its connection.
type Order struct {
	Log              uint32 // identifies the cluster and the account
	Host, Connection uint64
	Index            uint64 // of an entry that precedes the message
	Number           uint64 // rises with each packet of the connection, from 1
}

const maxOrderBytes = 4 + 8 + 3*binary.MaxVarintLen64

// WithOrder returns a copy of a result of [AppendHeader], with the order behind the QoS.
func WithOrder(header []byte, o Order) []byte {
	raw := binary.LittleEndian.AppendUint32(make([]byte, 0, maxOrderBytes), o.Log)
	raw = binary.LittleEndian.AppendUint64(raw, o.Host)
	for _, n := range [...]uint64{o.Connection, o.Index, o.Number} {
		raw = binary.AppendUvarint(raw, n)
	}
	dst := make([]byte, 0, len(header)+len(fieldOrder+":"+crlf)+base64.RawStdEncoding.EncodedLen(len(raw)))
	dst = append(dst, header[:qosLineBytes]...)
	dst = append(dst, fieldOrder+":"...)
	dst = base64.RawStdEncoding.AppendEncode(dst, raw)
	return append(dst, header[qosLineBytes-len(crlf):]...)
}

// orderText returns the value of the field that WithOrder has added.
func orderText(header []byte) (text []byte, found bool) {
	rest, found := bytes.CutPrefix(header[min(len(header), qosLineBytes):], []byte(fieldOrder+":"))
	if !found || !bytes.HasPrefix(header, []byte(blockStart+"0"+crlf)) {
		return nil, false
	}
	text, _, found = bytes.Cut(rest, []byte(crlf))
	return text, found
}

// ReadOrder returns the zero Order if the header has no valid one.
func ReadOrder(header []byte) Order {
	const fixedBytes = 4 + 8
	text, found := orderText(header)
	if !found {
		return Order{}
	}
	raw, err := base64.RawStdEncoding.AppendDecode(make([]byte, 0, maxOrderBytes), text)
	if err != nil || len(raw) < fixedBytes {
		return Order{}
	}
	o := Order{Log: binary.LittleEndian.Uint32(raw), Host: binary.LittleEndian.Uint64(raw[4:])}
	raw = raw[fixedBytes:]
	for _, field := range [...]*uint64{&o.Connection, &o.Index, &o.Number} {
		n, size := binary.Uvarint(raw)
		if size <= 0 {
			return Order{}
		}
		*field, raw = n, raw[size:]
	}
	return o
}

// CutOrder returns a header without the field of WithOrder. It overwrites its argument.
func CutOrder(header []byte) []byte {
	text, found := orderText(header)
	if !found {
		return header
	}
	shortened := header[len(fieldOrder+":"+crlf)+len(text):]
	copy(shortened, header[:qosLineBytes])
	return shortened
}

// originText covers the subject, so that the mark is void on a message that a program has made of this one.
func originText(log uint32, subject string) []byte {
	return fmt.Appendf(nil, "%08x", log^crc32.ChecksumIEEE([]byte(subject)))
}

// WithOrigin returns a copy of a header block that names the log of the device's own cluster and account.
func WithOrigin(header []byte, log uint32, subject string) []byte {
	return withField(header, fieldOrigin, originText(log, subject))
}

// HasOrigin reports whether a header has the mark of WithOrigin.
func HasOrigin(header []byte, log uint32, subject string) bool {
	value := natsheader.Value(header, fieldOrigin)
	return value != nil && bytes.Equal(value, originText(log, subject))
}

// WithBridge is like WithOrigin for the bridge that has brought a message.
func WithBridge(header []byte, bridge uint32, subject string) []byte {
	return withField(header, fieldBridge, originText(bridge, subject))
}

// HasBridge reports whether a header has the mark of WithBridge.
func HasBridge(header []byte, bridge uint32, subject string) bool {
	value := natsheader.Value(header, fieldBridge)
	return value != nil && bytes.Equal(value, originText(bridge, subject))
}

// IsBridged reports whether a header has the mark of any bridge.
func IsBridged(header []byte) bool { return natsheader.Value(header, fieldBridge) != nil }

// Waited returns the seconds that a message has spent in other streams.
func Waited(header []byte) (seconds uint32) {
	seconds, _ = decimal(natsheader.Value(header, FieldWaited))
	return seconds
}

// WithWaited returns a copy of a header block, for which Waited returns the seconds.
func WithWaited(header []byte, seconds uint32) []byte {
	return withField(header, FieldWaited, strconv.AppendUint(nil, uint64(seconds), 10))
}

// WithExpiry returns a copy of a header block, for which MessageExpiry returns the seconds.
func WithExpiry(header []byte, seconds uint32) []byte {
	return withField(header, FieldMessageExpiry, strconv.AppendUint(nil, uint64(seconds), 10))
}

func withField(header []byte, name string, value []byte) []byte {
	if replaced, found := natsheader.Replace(slices.Clone(header), name, value); found {
		return replaced
	}
	return slices.Concat(bytes.TrimSuffix(header, []byte(crlf)), []byte(name+": "), value, []byte(crlf+crlf))
}

// StoredQoS returns the QoS for a message of another cluster's stream. It is 2 unless a broker or a gateway has written the field:
// a server without a broker voids nothing, but NATS clients put a space before each value.
func StoredQoS(header []byte) byte {
	value, _ := bytes.CutPrefix(header, []byte(blockStart))
	if len(value) > 0 && (value[0] == '0' || value[0] == '1') {
		return value[0] - '0'
	}
	return 2
}
