package request

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// Decoder decodes the JSON bodies of requests.
type Decoder struct {
	Strict bool // refuse unknown fields
}

// ReadBody checks the API level of a request and decodes its body. Unless the body is required, it may
// be missing or not be JSON at all.
func (dec Decoder) ReadBody(r *Request, body any, required bool) *server.ApiError {
	switch {
	case wire.RequiresHigherLevel(r.Header):
		return server.NewJSRequiredApiLevelError()
	case required && IsEmpty(r.Payload):
		return server.NewJSBadRequestError()
	case !required && !IsObject(r.Payload):
		return nil
	}
	return dec.Decode(r.Payload, body)
}

// Decode decodes a request body, which is one object or empty. It ignores unknown fields unless the
// Decoder is strict.
func (dec Decoder) Decode(payload []byte, v any) *server.ApiError {
	err := decodeStrictly(payload, v)
	if err != nil && !dec.Strict {
		err = json.Unmarshal(payload, v)
	}
	if err != nil {
		return server.NewJSInvalidJSONError(err)
	}
	return nil
}

func decodeStrictly(payload []byte, v any) error {
	decoder := json.NewDecoder(bytes.NewReader(payload))
	decoder.DisallowUnknownFields()
	for {
		err := decoder.Decode(v)
		if err == io.EOF {
			return nil
		}
		if err != nil {
			var syntax *json.SyntaxError
			if errors.As(err, &syntax) {
				return fmt.Errorf("%w at offset %d", err, syntax.Offset)
			}
			return err
		}
	}
}

// space holds the white space characters of JSON.
const space = " \t\r\n"

// IsObject reports whether a payload begins like a JSON object or array.
func IsObject(payload []byte) bool {
	payload = bytes.TrimLeft(payload, space)
	return len(payload) > 0 && (payload[0] == '{' || payload[0] == '[')
}

// IsEmpty reports whether a request body is missing or an empty object.
func IsEmpty(payload []byte) bool {
	if len(payload) == 0 {
		return true
	}
	fields, opens := bytes.CutPrefix(bytes.Trim(payload, space), []byte("{"))
	fields, closes := bytes.CutSuffix(fields, []byte("}"))
	return opens && closes && len(bytes.Trim(fields, space)) == 0
}
