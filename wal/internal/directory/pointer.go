package directory

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

const (
	pointerTitle = "holdfast store folder"
	// PointerVersion is the format of the directory. In version 1 a store was a single file. Version
	// 3 adds the level, and is written only above protocol.BaseLevel. Version 4 adds the key ID, and
	// is written only for an encrypted store.
	PointerVersion      = 4
	levelPointerVersion = 3
	basePointerVersion  = 2
)

// Pointer is the content of the file "current": who the directory belongs to and
// which store file is the store. It is replaced as a whole.
//
// The file has the fields of pointerFields, in that order. A lineage is written as EPOCH/ID, and IDs are hexadecimal. A
// time is its Unix seconds, followed by its RFC 3339 form for people.
type Pointer struct {
	Owner layout.Owner
	// Serial is the highest number of a store file that was ever current. A file
	// with a higher number was never used, unless this pointer is that of a backup; one
	// with a lower number is replaced.
	Serial uint64
	// Current says that the file of that number is the store. Otherwise there is
	// none, and the next one to be opened is created blank.
	Current bool
	// Identity is that of the current store. It is written before the store
	// itself takes a new one, so after a crash it may be ahead; it is never behind.
	Identity protocol.Identity
	// Replaced is the last lineage that this node lost with a quarantined store
	// and has not replaced since; blank when there is none.
	Replaced protocol.Lineage
	// Aside is the note of the last store that was quarantined. While the file
	// itself is not in the quarantine yet, the next OpenDir puts it there.
	Aside Note
	// Legacy: the file has version 1. It keeps that version until a new store becomes the
	// current one, so release 0.1 can still start after a refused migration.
	Legacy bool
	// Level is the highest level whose formats the current store may hold, or zero for
	// protocol.BaseLevel. It is written before the store gets such data. While the store is blank, it
	// is the level of the store before.
	Level int
	// Key is that of the current store. It is here so that a refusal needs to open no store.
	Key layout.KeyID
}

// Blank reports that there is a store and that it holds no lineage: no entry, and
// nothing that it could have acknowledged.
func (p *Pointer) Blank() bool { return p.Current && p.Identity.Lineage.Blank() }

// Lost is the lineage that a blank store would replace now.
func (p *Pointer) Lost() protocol.Lineage {
	if p.Current && !p.Identity.Lineage.Blank() {
		return p.Identity.Lineage
	}
	return p.Replaced
}

func pointerFields(version int) []string {
	fields := []string{
		"cluster", "member", "serial", "current", "store", "lineage", "replaced",
		"aside-serial", "aside-store", "aside-lineage", "aside-reason", "aside-time",
	}
	if version >= levelPointerVersion {
		fields = append(fields, "level")
	}
	if version == PointerVersion {
		fields = append(fields, "key")
	}
	return fields
}

// EncodePointer returns the content of the file.
func EncodePointer(p *Pointer) []byte {
	values := []string{
		p.Owner.Cluster, p.Owner.Member,
		strconv.FormatUint(p.Serial, 10), strconv.FormatBool(p.Current),
		p.Identity.Store.String(), formatLineage(p.Identity.Lineage), formatLineage(p.Replaced),
	}
	values = append(values, p.Aside.values()...)
	version := basePointerVersion
	switch {
	case p.Legacy:
		version = 1
	case p.Key != (layout.KeyID{}):
		version, values = PointerVersion, append(values, strconv.Itoa(max(p.Level, protocol.BaseLevel)), p.Key.String())
	case p.Level > protocol.BaseLevel:
		version, values = levelPointerVersion, append(values, strconv.Itoa(p.Level))
	}
	return encodeText(pointerTitle, version, pointerFields(version), values)
}

// DecodePointer checks and decodes the content of the file.
func DecodePointer(content []byte) (Pointer, error) {
	version := PointerVersion
	values, err := decodeText(content, pointerTitle, version, pointerFields(version))
	for older := PointerVersion - 1; older >= 1 && errors.Is(err, protocol.ErrUnknownFormat); older-- {
		if found, wrong := decodeText(content, pointerTitle, older, pointerFields(older)); !errors.Is(wrong, protocol.ErrUnknownFormat) {
			values, version, err = found, older, wrong
		}
	}
	if err != nil {
		return Pointer{}, err
	}
	v := valueReader{values: values}
	p := Pointer{
		Owner:    layout.Owner{Cluster: v.text(), Member: v.text()},
		Serial:   v.number(10),
		Current:  v.text() == "true",
		Identity: protocol.Identity{Store: protocol.StoreID(v.number(16)), Lineage: v.lineage()},
		Replaced: v.lineage(),
		Aside:    v.note(),
		Legacy:   version == 1,
	}
	if version >= levelPointerVersion {
		p.Level = int(min(v.number(10), 255))
	}
	if version == PointerVersion {
		binary.BigEndian.PutUint64(p.Key[:], v.number(16))
	}
	if p.Level > protocol.MaxLevel {
		return Pointer{}, protocol.CheckVersion("its cluster level", p.Level, protocol.MaxLevel)
	}
	return p, v.err
}

const (
	noteTitle   = "holdfast quarantined store"
	NoteVersion = 1
)

// Note says what a quarantined store file is.
type Note struct {
	Serial   uint64 // zero: no note
	Identity protocol.Identity
	Reason   string
	Time     time.Time // to the second
}

var noteFields = []string{"serial", "store", "lineage", "reason", "time"}

func (n *Note) values() []string {
	return []string{
		strconv.FormatUint(n.Serial, 10), n.Identity.Store.String(), formatLineage(n.Identity.Lineage),
		n.Reason, strconv.FormatInt(n.Time.Unix(), 10) + " " + n.Time.UTC().Format(time.RFC3339),
	}
}

// EncodeNote returns the content of a note's file.
func EncodeNote(n *Note) []byte {
	return encodeText(noteTitle, NoteVersion, noteFields, n.values())
}

// DecodeNote checks and decodes the content of a note's file.
func DecodeNote(content []byte) (Note, error) {
	values, err := decodeText(content, noteTitle, NoteVersion, noteFields)
	if err != nil {
		return Note{}, err
	}
	v := valueReader{values: values}
	n := v.note()
	return n, v.err
}

func formatLineage(l protocol.Lineage) string {
	return fmt.Sprintf("%d/%s", l.Epoch, l.ID)
}

// valueReader takes the values of a file one by one and remembers the first
// that is none.
type valueReader struct {
	values []string
	err    error
}

func (v *valueReader) text() string {
	value := v.values[0]
	v.values = v.values[1:]
	return value
}

func (v *valueReader) number(base int) uint64 { return v.parse(v.text(), base) }

func (v *valueReader) parse(text string, base int) uint64 {
	n, err := strconv.ParseUint(text, base, 64)
	if err != nil && v.err == nil {
		v.err = fmt.Errorf("%w: %q is not a number", ErrTextFile, text)
	}
	return n
}

func (v *valueReader) lineage() protocol.Lineage {
	epoch, id, _ := strings.Cut(v.text(), "/")
	return protocol.Lineage{Epoch: v.parse(epoch, 10), ID: protocol.AttemptID(v.parse(id, 16))}
}

func (v *valueReader) note() Note {
	n := Note{
		Serial:   v.number(10),
		Identity: protocol.Identity{Store: protocol.StoreID(v.number(16)), Lineage: v.lineage()},
		Reason:   v.text(),
	}
	seconds, _, _ := strings.Cut(v.text(), " ")
	unix, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil && v.err == nil {
		v.err = fmt.Errorf("%w: %q is not a time", ErrTextFile, seconds)
	}
	n.Time = time.Unix(unix, 0)
	return n
}
