package transport

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"holdfast/protocol"
)

// Every connection opens, both ways, with a preamble that stays the same in
// all versions of the protocol: six bytes that name it and the version as two
// big-endian bytes. One frame follows: a hello, a welcome or a refusal.
const (
	preamble      = "HFMESH"
	version       = protocol.WireVersion
	preambleBytes = len(preamble) + 2

	maxClusterBytes = 255
	maxAddressBytes = 255 + 6 // a host name and :65535
	maxDetailBytes  = 1 << 10
	// maxOpening bounds the body of the first frame.
	maxOpening = MaxStatus + 1<<10
)

var errNotMesh = errors.New("not a mesh connection (wrong first bytes)")

// versionError reports another version of the protocol at the other end.
type versionError struct{ theirs uint16 }

func (e versionError) Error() string {
	return fmt.Sprintf("the peer uses mesh protocol %d, this node uses %d: run the same release of holdfast on every node", e.theirs, version)
}

// hello is the body of a hello and of a welcome.
type hello struct {
	cluster     string
	from, to    string // member names
	address     string // of the sender, in its own member list
	incarnation uint64
	// attempt counts a process's dials to a member; the higher one is the newer connection. Its top
	// byte is the process's level (level.go). A welcome repeats the attempt of the hello.
	attempt  uint64
	presence Presence
}

func appendHello(dst []byte, h hello) []byte {
	dst = protocol.AppendText(dst, h.cluster)
	dst = protocol.AppendText(dst, h.from)
	dst = protocol.AppendText(dst, h.to)
	dst = protocol.AppendText(dst, h.address)
	dst = binary.LittleEndian.AppendUint64(dst, h.incarnation)
	dst = binary.LittleEndian.AppendUint64(dst, h.attempt)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(h.presence.Store))
	dst = binary.LittleEndian.AppendUint64(dst, h.presence.Boot)
	return append(dst, h.presence.Status...)
}

// decodeHello reads the body of a hello or a welcome; the status shares memory
// with it.
func decodeHello(body []byte) (hello, error) {
	r := protocol.Reader{Rest: body}
	h := hello{
		cluster: r.Text(maxClusterBytes),
		from:    r.Text(protocol.MaxNameBytes),
		to:      r.Text(protocol.MaxNameBytes),
		address: r.Text(maxAddressBytes),
	}
	h.incarnation = r.Uint64()
	h.attempt = r.Uint64()
	h.presence.Store = protocol.StoreID(r.Uint64())
	h.presence.Boot = r.Uint64()
	if h.incarnation == 0 || len(r.Rest) > MaxStatus {
		r.Fail()
	}
	h.presence.Status = r.Bytes(uint64(len(r.Rest)))
	return h, r.Done("hello")
}

// appendOpening appends the preamble and the first frame of a connection.
func appendOpening(dst []byte, kind byte, body []byte) []byte {
	dst = append(dst, preamble...)
	dst = binary.BigEndian.AppendUint16(dst, version)
	return appendFrame(dst, frame{kind: kind, body: body})
}

// readOpening reads the preamble and the first frame of a connection. Of
// another version it reads the preamble alone and returns a versionError.
func readOpening(stream *bufio.Reader) (frame, error) {
	var start [preambleBytes]byte
	if _, err := io.ReadFull(stream, start[:]); err != nil {
		return frame{}, err
	}
	if string(start[:len(preamble)]) != preamble {
		return frame{}, errNotMesh
	}
	theirs := binary.BigEndian.Uint16(start[len(preamble):])
	if theirs != version {
		return frame{}, versionError{theirs: theirs}
	}
	r := frameReader{stream: stream, limit: maxOpening}
	return r.next()
}
