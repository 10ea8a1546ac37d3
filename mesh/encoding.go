package mesh

import (
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf8"

	"holdfast/protocol"
)

// encodingVersion begins every encoded status and message.
const encodingVersion = byte(protocol.WireVersion)

// maxTextBytes bounds the sentences in a message; longer ones are cut.
const maxTextBytes = 1024

// minStatusBytes is the least that an encoded status takes, and so bounds how many of
// them a message of a given length can hold: voter, lineage, four numbers, no voters,
// promise, replaced lineage, no list, counter and boot.
const minStatusBytes = 1 + 8 + 16 + 4 + 1 + 16 + 16 + 1 + 2

// AppendStatus appends the encoded status to dst.
func AppendStatus(dst []byte, s *Status) []byte {
	return appendStatus(append(dst, encodingVersion), s)
}

// DecodeStatus reads what AppendStatus wrote. The error wraps
// protocol.ErrMalformed.
func DecodeStatus(data []byte) (Status, error) {
	r := protocol.Reader{Rest: data}
	if err := checkVersion("mesh status", r.Byte()); err != nil {
		return Status{}, err
	}
	s := readStatus(&r)
	if err := r.Done("mesh status"); err != nil {
		return Status{}, err
	}
	return s, nil
}

// checkVersion: members of different releases understand each other only if they
// write the same.
func checkVersion(what string, found byte) error {
	if found != encodingVersion {
		return fmt.Errorf("%s has version %d, this program uses version %d: run the same release of holdfast on every node: %w", what, found, encodingVersion, protocol.ErrMalformed)
	}
	return nil
}

// AppendMessage appends the encoded message to dst. Fields that its type does
// not use are left out.
func AppendMessage(dst []byte, m *Message) []byte {
	dst = append(dst, encodingVersion, byte(m.Type))
	dst = appendStatus(dst, &m.Status)
	switch m.Type {
	case TypeStatus:
		dst = appendRole(dst, &m.Role)
		dst = appendTrace(dst, &m.Heard)
		dst = appendSuccessor(dst, m.Successor)
		dst = appendOutsiders(dst, m.Outsiders)
		dst = appendBool(dst, m.Listening)
	case TypeAsk, TypeAnswer:
		dst = binary.LittleEndian.AppendUint64(dst, m.Nonce)
	case TypeOffer:
		dst = appendRole(dst, &m.Role)
		dst = appendClaim(dst, m)
		dst = appendBool(dst, m.CatchUp)
	case TypeConfirm, TypeGrant:
		dst = protocol.AppendAttempt(dst, m.Attempt)
		dst = appendClaim(dst, m)
		dst = appendPins(dst, m.Pins)
		dst = appendBool(dst, m.Unbidden)
	case TypeConfirmed, TypeGranted:
		dst = protocol.AppendAttempt(dst, m.Attempt)
	case TypeRefused:
		dst = protocol.AppendAttempt(dst, m.Attempt)
		dst = append(dst, byte(m.Refusal))
		dst = appendText(dst, m.Reason)
	}
	return appendArchiveAndRecord(dst, m)
}

// A blank member's message may end with one or both of these parts. The second part needs the first, which may then be zero.
//
//	level 6   lineages of End and Stop, indices of End and Stop, Date, Epoch
//	level 8   Archive.Term, Record.Lineage, and Record.Left up to the end of the message
const (
	archiveBytes   = 64
	lineageBytes   = 16
	minRecordBytes = 8 + lineageBytes
)

func (m *Message) hasArchivePart() bool {
	a := &m.Archive
	return a.End != Position{} || a.Stop != Position{} || a.Date != 0 || a.Epoch != 0
}

func (m *Message) hasRecordPart() bool {
	return m.Archive.Term != 0 || m.Record.Lineage != protocol.Lineage{} || len(m.Record.Left) > 0
}

// ArchiveBytes returns how many bytes at the end of the encoded message describe an archive and a record. A release
// below level 6 can decode the message only without them.
func (m *Message) ArchiveBytes() int {
	switch {
	case m.hasRecordPart():
		return archiveBytes + minRecordBytes + lineageBytes*len(m.Record.Left)
	case m.hasArchivePart():
		return archiveBytes
	}
	return 0
}

// RecordBytes returns how many bytes at the end of the encoded message must be cut off for a release below level 8.
func (m *Message) RecordBytes() int {
	if m.hasArchivePart() {
		return m.ArchiveBytes() - archiveBytes
	}
	return m.ArchiveBytes()
}

func appendArchiveAndRecord(dst []byte, m *Message) []byte {
	if m.ArchiveBytes() == 0 {
		return dst
	}
	a := &m.Archive
	dst = protocol.AppendLineage(protocol.AppendLineage(dst, a.End.Lineage), a.Stop.Lineage)
	for _, n := range [...]uint64{a.End.Index, a.Stop.Index, uint64(a.Date), a.Epoch} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	if !m.hasRecordPart() {
		return dst
	}
	dst = binary.LittleEndian.AppendUint64(dst, a.Term)
	dst = protocol.AppendLineage(dst, m.Record.Lineage)
	for _, left := range m.Record.Left {
		dst = protocol.AppendLineage(dst, left)
	}
	return dst
}

func readArchiveAndRecord(r *protocol.Reader, m *Message) {
	size := len(r.Rest)
	a := &m.Archive
	if size > 0 {
		a.End.Lineage, a.Stop.Lineage = r.Lineage(), r.Lineage()
		a.End.Index, a.Stop.Index, a.Date, a.Epoch = r.Uint64(), r.Uint64(), int64(r.Uint64()), r.Uint64()
	}
	if size > archiveBytes {
		a.Term = r.Uint64()
		m.Record.Lineage = r.Lineage()
		for range len(r.Rest) / lineageBytes {
			m.Record.Left = append(m.Record.Left, r.Lineage())
		}
	}
	if m.ArchiveBytes() != size { // a message has only one encoding
		r.Fail()
	}
}

// DecodeMessage reads what AppendMessage wrote. The error wraps
// protocol.ErrMalformed; a type that this version does not know is one.
func DecodeMessage(data []byte) (Message, error) {
	r := protocol.Reader{Rest: data}
	if err := checkVersion("mesh message", r.Byte()); err != nil {
		return Message{}, err
	}
	m := Message{Type: Type(r.Byte())}
	m.Status = readStatus(&r)
	switch m.Type {
	case TypeStatus:
		m.Role = readRole(&r)
		m.Heard = readTrace(&r)
		m.Successor = readSuccessor(&r)
		m.Outsiders = readOutsiders(&r)
		m.Listening = readBool(&r)
	case TypeAsk, TypeAnswer:
		m.Nonce = r.Uint64()
	case TypeOffer:
		m.Role = readRole(&r)
		readClaim(&r, &m)
		m.CatchUp = readBool(&r)
	case TypeConfirm, TypeGrant:
		m.Attempt = r.Attempt()
		readClaim(&r, &m)
		m.Pins = readPins(&r)
		m.Unbidden = readBool(&r)
	case TypeConfirmed, TypeGranted:
		m.Attempt = r.Attempt()
	case TypeRefused:
		m.Attempt = r.Attempt()
		m.Refusal = Refusal(r.Byte())
		m.Reason = readText(&r)
	default:
		return Message{}, fmt.Errorf("decode mesh message: type %d: %w", byte(m.Type), protocol.ErrMalformed)
	}
	readArchiveAndRecord(&r, &m)
	if err := r.Done("mesh message"); err != nil {
		return Message{}, err
	}
	return m, nil
}

func appendStatus(dst []byte, s *Status) []byte {
	dst = protocol.AppendVoter(dst, s.Voter())
	dst = protocol.AppendLineage(dst, s.Lineage)
	for _, n := range [...]uint64{s.Epoch, s.Term, s.LastTerm, s.LastIndex} {
		dst = binary.AppendUvarint(dst, n)
	}
	dst = protocol.AppendConfiguration(dst, s.Configuration)
	dst = protocol.AppendAttempt(dst, s.Promise)
	dst = protocol.AppendLineage(dst, s.Replaced)
	dst = protocol.AppendNames(dst, s.Listed)
	dst = binary.AppendUvarint(dst, s.Counter)
	return binary.AppendUvarint(dst, s.Boot)
}

func readStatus(r *protocol.Reader) Status {
	var s Status
	v := r.Voter()
	s.Member, s.Store = v.Name, v.Store
	s.Lineage = r.Lineage()
	s.Epoch, s.Term, s.LastTerm, s.LastIndex = r.Uvarint(), r.Uvarint(), r.Uvarint(), r.Uvarint()
	s.Configuration = r.Configuration()
	s.Promise = r.Attempt()
	s.Replaced = r.Lineage()
	s.Listed = r.Names()
	s.Counter, s.Boot = r.Uvarint(), r.Uvarint()
	return s
}

func appendTrace(dst []byte, t *Trace) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(t.Store))
	for _, n := range [...]uint64{t.Boot, t.Counter, t.Promise, t.Term, t.Index} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func readTrace(r *protocol.Reader) Trace {
	return Trace{Store: protocol.StoreID(r.Uint64()),
		Boot: r.Uvarint(), Counter: r.Uvarint(), Promise: r.Uvarint(), Term: r.Uvarint(), Index: r.Uvarint()}
}

func appendSuccessor(dst []byte, s *Successor) []byte {
	if dst = appendBool(dst, s != nil); s == nil {
		return dst
	}
	dst = protocol.AppendLineage(dst, s.Base.Lineage)
	dst = binary.AppendUvarint(dst, s.Base.Term)
	dst = binary.AppendUvarint(dst, s.Base.Index)
	return appendBool(dst, s.Absent)
}

func readSuccessor(r *protocol.Reader) *Successor {
	if !readBool(r) {
		return nil
	}
	return &Successor{Base: protocol.Mark{Lineage: r.Lineage(), Term: r.Uvarint(), Index: r.Uvarint()}, Absent: readBool(r)}
}

func appendOutsiders(dst []byte, names []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(names)))
	for _, name := range names {
		dst = protocol.AppendText(dst, name)
	}
	return dst
}

func readOutsiders(r *protocol.Reader) (names []string) {
	count := r.Uvarint()
	if count > maxOutsiders {
		r.Fail()
		return nil
	}
	for range count {
		names = append(names, r.Text(protocol.MaxNameBytes))
	}
	return names
}

// appendClaim appends what the sender says about the receiver's log and its own.
func appendClaim(dst []byte, m *Message) []byte {
	dst = appendStatus(dst, &m.Pinned)
	dst = appendBool(dst, m.Contained)
	return protocol.AppendFoundings(dst, m.Foundings)
}

func readClaim(r *protocol.Reader, m *Message) {
	m.Pinned = readStatus(r)
	m.Contained = readBool(r)
	m.Foundings = r.Foundings()
}

func appendPins(dst []byte, pins []Status) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(pins)))
	for i := range pins {
		dst = appendStatus(dst, &pins[i])
	}
	return dst
}

func readPins(r *protocol.Reader) []Status {
	count := r.Uvarint()
	if count > uint64(len(r.Rest)/minStatusBytes) {
		r.Fail()
		return nil
	}
	var pins []Status
	for range count {
		pins = append(pins, readStatus(r))
		if r.Failed() {
			return nil
		}
	}
	return pins
}

func appendRole(dst []byte, role *Role) []byte {
	dst = appendBool(dst, role.Leading)
	dst = append(dst, byte(role.State))
	for _, text := range [...]string{role.Leader, role.Reason, role.Remedy} {
		dst = appendText(dst, text)
	}
	dst = binary.AppendUvarint(dst, role.Copied)
	return binary.AppendUvarint(dst, role.Total)
}

func readRole(r *protocol.Reader) Role {
	return Role{
		Leading: readBool(r), State: State(r.Byte()),
		Leader: readText(r), Reason: readText(r), Remedy: readText(r),
		Copied: r.Uvarint(), Total: r.Uvarint(),
	}
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func readBool(r *protocol.Reader) bool {
	b := r.Byte()
	if b > 1 {
		r.Fail()
	}
	return b == 1
}

func appendText(dst []byte, text string) []byte {
	if len(text) > maxTextBytes {
		text = strings.ToValidUTF8(text[:maxTextBytes], "")
	}
	return protocol.AppendText(dst, text)
}

func readText(r *protocol.Reader) string {
	text := r.Text(maxTextBytes)
	if !utf8.ValidString(text) {
		r.Fail()
		return ""
	}
	return text
}
