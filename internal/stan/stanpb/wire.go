// Package stanpb has the messages of the NATS Streaming protocol, and their encoding as protocol
// buffers. The tests compare it with the generated code of stan.go, which the program does not link
// because that code needs gogo/protobuf.
package stanpb

import (
	"bytes"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// Message is a pointer to one of the protocol's messages.
type Message interface{ fields() []field }

// field is a field's number and a pointer to its value. A message lists them by rising number.
type field struct {
	number protowire.Number
	value  any
}

// Marshal returns the encoding of a message. It omits the fields that have their zero value.
func Marshal(m Message) []byte { return appendFields([]byte{}, m.fields()) }

func appendFields(dst []byte, fields []field) []byte {
	for _, f := range fields {
		var number uint64
		switch v := f.value.(type) {
		case *string:
			if *v != "" {
				dst = protowire.AppendString(protowire.AppendTag(dst, f.number, protowire.BytesType), *v)
			}
		case *[]byte:
			if len(*v) > 0 {
				dst = protowire.AppendBytes(protowire.AppendTag(dst, f.number, protowire.BytesType), *v)
			}
		case *bool:
			number = protowire.EncodeBool(*v)
		case *int32:
			number = uint64(*v)
		case *int64:
			number = uint64(*v)
		case *uint32:
			number = uint64(*v)
		case *uint64:
			number = *v
		}
		if number != 0 {
			dst = protowire.AppendVarint(protowire.AppendTag(dst, f.number, protowire.VarintType), number)
		}
	}
	return dst
}

// Unmarshal sets the fields that data contains, and skips unknown fields. The message shares no memory
// with data. After an error, the message has the fields that precede the flaw.
func Unmarshal(data []byte, m Message) error {
	fields := m.fields()
	for len(data) > 0 {
		number, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			return fmt.Errorf("decode a NATS Streaming message: %w", protowire.ParseError(size))
		}
		_, _, tagSize := protowire.ConsumeTag(data)
		for _, f := range fields {
			if f.number == number && !f.set(kind, data[tagSize:size]) {
				return fmt.Errorf("decode a NATS Streaming message: field %d has the wrong wire type %d", number, kind)
			}
		}
		data = data[size:]
	}
	return nil
}

// set decodes a well-formed value, and reports whether its wire type suits the field.
func (f field) set(kind protowire.Type, encoded []byte) bool {
	switch kind {
	case protowire.BytesType:
		content, _ := protowire.ConsumeBytes(encoded)
		return f.setBytes(content)
	case protowire.VarintType:
		number, _ := protowire.ConsumeVarint(encoded)
		return f.setNumber(number)
	}
	return false
}

func (f field) setBytes(content []byte) bool {
	switch v := f.value.(type) {
	case *string:
		*v = string(content)
	case *[]byte:
		*v = bytes.Clone(content)
	default:
		return false
	}
	return true
}

func (f field) setNumber(number uint64) bool {
	switch v := f.value.(type) {
	case *bool:
		*v = protowire.DecodeBool(number)
	case *int32:
		*v = int32(number)
	case *int64:
		*v = int64(number)
	case *uint32:
		*v = uint32(number)
	case *uint64:
		*v = number
	default:
		return false
	}
	return true
}
