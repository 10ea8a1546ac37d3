package migrateapi

import (
	"encoding/binary"
	"errors"
)

// Message is one message of a Store request.
type Message struct {
	Seq                      uint64
	Timestamp                int64 // nanoseconds since 1970
	Subject, Header, Payload []byte
}

// ErrMalformed reports a Store request that cannot be decoded.
var ErrMalformed = errors.New("the messages of a migration are malformed")

// MaxPrefix bounds the bytes that AppendPrefix adds.
const MaxPrefix = 2 * binary.MaxVarintLen64

// AppendPrefix appends the start of a Store request.
func AppendPrefix(dst []byte, previous uint64, carried int) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, previous), uint64(carried))
}

// ReadPrefix splits a Store request.
func ReadPrefix(body []byte) (previous, carried uint64, records []byte, err error) {
	var numbers [2]uint64
	records, whole, err := readNumbers(body, numbers[:])
	if !whole {
		err = ErrMalformed
	}
	return numbers[0], numbers[1], records, err
}

// MaxRecordSize bounds the bytes that Append adds.
func (m *Message) MaxRecordSize() int {
	return 5*binary.MaxVarintLen64 + len(m.Subject) + len(m.Header) + len(m.Payload)
}

// Append appends the record of a message.
func (m *Message) Append(dst []byte) []byte {
	for _, n := range [...]uint64{m.Seq, uint64(max(m.Timestamp, 0)), uint64(len(m.Subject)), uint64(len(m.Header)), uint64(len(m.Payload))} {
		dst = binary.AppendUvarint(dst, n)
	}
	return append(append(append(dst, m.Subject...), m.Header...), m.Payload...)
}

// Read decodes the first record, and returns its length. It returns 0 if the record is incomplete.
// The message aliases records. Subject, header and payload may have limit bytes together.
func (m *Message) Read(records []byte, limit int) (length int, err error) {
	var n [5]uint64
	rest, whole, err := readNumbers(records, n[:])
	if !whole {
		return 0, err
	}
	subject, header, payload := n[2], n[3], n[4]
	if max(subject, header, payload) > uint64(limit) || subject+header+payload > uint64(limit) || int64(n[1]) < 0 {
		return 0, ErrMalformed
	}
	size := subject + header + payload
	if uint64(len(rest)) < size {
		return 0, nil
	}
	*m = Message{Seq: n[0], Timestamp: int64(n[1]), Subject: rest[:subject], Header: rest[subject : subject+header], Payload: rest[subject+header : size]}
	return len(records) - len(rest) + int(size), nil
}

func readNumbers(data []byte, numbers []uint64) (rest []byte, whole bool, err error) {
	for i := range numbers {
		n, size := binary.Uvarint(data)
		if size < 0 {
			return nil, false, ErrMalformed
		}
		if size == 0 {
			return nil, false, nil
		}
		numbers[i], data = n, data[size:]
	}
	return data, true, nil
}
