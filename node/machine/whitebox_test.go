package machine

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"slices"
	"strings"

	"holdfast/node/machine/internal/checkpoint"
)

// peek returns the field at a dotted path, even if another package does not export it. The field can
// be read and set. Tests use it for properties of a component that no result shows.
func peek(pointer any, path string) reflect.Value { return fieldOf(reflect.ValueOf(pointer), path) }

func fieldOf(v reflect.Value, path string) reflect.Value {
	for name := range strings.SplitSeq(path, ".") {
		v = reflect.Indirect(v).FieldByName(name)
		v = reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
	}
	return v
}

// fields are the values for fill, by field name or by map key.
type fields map[string]any

// fill sets v to value. It builds structs and maps from fields, and slices from []fields.
func fill(v reflect.Value, value any) {
	given, composite := value.(fields)
	list, isList := value.([]fields)
	switch {
	case isList:
		v.Set(reflect.MakeSlice(v.Type(), len(list), len(list)))
		for i, element := range list {
			fill(v.Index(i), element)
		}
	case !composite:
		v.Set(reflect.ValueOf(value).Convert(v.Type()))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), value)
	case v.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for key, value := range given {
			element := reflect.New(v.Type().Elem()).Elem()
			fill(element, value)
			v.SetMapIndex(reflect.ValueOf(key), element)
		}
	default:
		for path, value := range given {
			fill(fieldOf(v, path), value)
		}
	}
}

// blocksOf returns the blocks of a stream's message index.
func blocksOf(s *Stream) (blocks []reflect.Value) {
	for _, b := range peek(s, "messages.index.blocks").Seq2() {
		blocks = append(blocks, b)
	}
	return blocks
}

// prefixIndexes returns the number of prefix indexes of a stream's subject table.
func prefixIndexes(s *Stream) int { return peek(s, "messages.subjects.prefixes").Len() }

// valueOfVersion turns a body into a checkpoint value with a valid checksum.
func valueOfVersion(version byte, key, body []byte) []byte {
	value := append(bytes.Clone(body), version)
	return binary.LittleEndian.AppendUint32(value, checkpoint.Checksum(slices.Concat(key, value)))
}

// keyOf builds the checkpoint key of an incarnation, or of one of its pages.
func keyOf(kind byte, numbers ...uint64) []byte {
	key := []byte{kind}
	for _, n := range numbers {
		key = binary.BigEndian.AppendUint64(key, n)
	}
	return key
}

// unlimitConsumers lifts the default limit of consumers, without an entry.
func unlimitConsumers(m *Machine) {
	limits := DefaultLimits
	limits.DefaultMaxConsumers = 0
	m.Account(DefaultAccount).quota.SetLimits(limits)
}
