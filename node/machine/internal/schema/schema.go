// Package schema defines the JSON in log entries and checkpoints, and the names and numbers of
// JetStream on which their meaning depends.
//
// The state machine holds configurations in the NATS server's types, because its API returns
// them. Those types' field tags and JSON methods can change with any release of the server, so
// they never meet encoding/json. Each has a format here instead: a struct with the same field
// names, whose order and tags decide the bytes. A value is copied to or from its format field
// by field, and a field that the format lacks is not replicated.
//
// The formats write and accept what nats-server 2.15.2 does. A change to one needs a new batch
// version.
package schema

import (
	"encoding/json"
	"math"
	"reflect"
)

// Format encodes and decodes one kind of value.
type Format struct{ layout reflect.Type }

// The formats of the values that entries and checkpoints hold as JSON.
var (
	Stream         = Format{reflect.TypeFor[streamConfig]()}
	Source         = Format{reflect.TypeFor[streamSource]()}
	Consumer       = Format{reflect.TypeFor[consumerConfig]()}
	ConsumerBackup = Format{reflect.TypeFor[consumerBackup]()}
	PurgeRequest   = Format{reflect.TypeFor[purgeRequest]()}
	PauseRequest   = Format{reflect.TypeFor[pauseRequest]()}
	AccountLimits  = Format{reflect.TypeFor[accountLimits]()}
)

// Encode returns the JSON of the struct that value points to, or "null" for a nil pointer. It
// fails for a policy that has no name and for a time outside the years 0 to 9999.
func (f Format) Encode(value any) ([]byte, error) {
	own := reflect.New(reflect.PointerTo(f.layout)).Elem()
	convert(own, reflect.ValueOf(value), own.Type())
	return json.Marshal(own.Interface())
}

// Decode reads JSON into the struct that value points to. Fields that the JSON lacks keep their
// values.
func (f Format) Decode(data []byte, value any) error {
	own, target := reflect.New(f.layout), reflect.ValueOf(value).Elem()
	convert(own.Elem(), target, f.layout)
	if err := json.Unmarshal(data, own.Interface()); err != nil {
		return err
	}
	convert(target, own.Elem(), f.layout)
	return nil
}

// convert copies src to dst. One of the two has the type layout, whose fields are the ones that
// are copied. It panics if the other lacks such a field, which the tests of the formats show.
func convert(dst, src reflect.Value, layout reflect.Type) {
	switch kind := layout.Kind(); {
	case dst.Type() == src.Type():
		dst.Set(src)
	case kind == reflect.Int64 && dst.Kind() == reflect.Int: // on 32 bits, a limit that large is never reached
		dst.SetInt(min(max(src.Int(), math.MinInt), math.MaxInt))
	case kind == reflect.Struct:
		for field := range layout.Fields() {
			convert(fieldOf(dst, &field), fieldOf(src, &field), field.Type)
		}
	case kind != reflect.Pointer && kind != reflect.Slice && kind != reflect.Map: // a policy
		dst.Set(src.Convert(dst.Type()))
	case src.IsNil():
		dst.SetZero()
	case kind == reflect.Pointer:
		dst.Set(reflect.New(dst.Type().Elem()))
		convert(dst.Elem(), src.Elem(), layout.Elem())
	case kind == reflect.Slice:
		dst.Set(reflect.MakeSlice(dst.Type(), src.Len(), src.Len()))
		for i := range src.Len() {
			convert(dst.Index(i), src.Index(i), layout.Elem())
		}
	default:
		dst.Set(reflect.MakeMapWithSize(dst.Type(), src.Len()))
		element := reflect.New(dst.Type().Elem()).Elem()
		for key, value := range src.Seq2() {
			convert(element, value, layout.Elem())
			dst.SetMapIndex(key, element)
		}
	}
}

// fieldOf returns the field of a struct that has the name of a layout's field. It is usually at
// the same position, which saves the search by name.
func fieldOf(value reflect.Value, field *reflect.StructField) reflect.Value {
	if i := field.Index[0]; i < value.NumField() && value.Type().Field(i).Name == field.Name {
		return value.Field(i)
	}
	return value.FieldByName(field.Name)
}
