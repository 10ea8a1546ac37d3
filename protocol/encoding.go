package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// ErrMalformed is wrapped by every decoding error of this package.
var ErrMalformed = errors.New("malformed")

// ErrUnknownFormat is wrapped by the error about data that another release of this
// program has made, and this one cannot read. Nothing is wrong with the data, so it must
// not be given up: a release that knows the format can go on with it.
var ErrUnknownFormat = errors.New("unknown format")

// WireVersion is the version of the messages between members, 255 at most. Members of different
// versions refuse each other's connections, so it stays as long as a supported release uses it.
// A new frame or format needs a level instead; see MaxLevel.
const WireVersion = 12

// CheckVersion compares the version that data begins with to the one that this
// program reads and writes. No release has written an older one yet; the first that
// changes a format has to go on reading what was there before.
func CheckVersion[V byte | int](what string, found, known V) error {
	switch {
	case found > known:
		return fmt.Errorf("%w: %s has version %d, this program supports up to %d: run a newer release of holdfast", ErrUnknownFormat, what, found, known)
	case found < known:
		return fmt.Errorf("%w: %s has version %d, from an older release, which this release cannot read (it supports version %d): run the previous release again, and upgrade through an intermediate release",
			ErrUnknownFormat, what, found, known)
	}
	return nil
}

// minFoundingBytes is the least that a founding takes in a list of them: index, attempt,
// voter and three empty lists of names.
const minFoundingBytes = 8 + 16 + 1 + 8 + 3

// maxLossBytes bounds each list of names of a Loss.
const maxLossBytes = 16 << 10

// MaxNameBytes bounds a member's name.
const MaxNameBytes = 64

// maxConfigurationVoters bounds what a decoder accepts.
const maxConfigurationVoters = 1024

// withMembers is added to the number of voters of a configuration whose members follow the voters.
// A configuration without members has the bytes that it has in the stores of the first release.
const withMembers = 2 * maxConfigurationVoters

// AppendText appends a text to dst, with its length before it.
func AppendText(dst []byte, text string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// AppendAttempt appends an attempt to dst: 16 bytes.
func AppendAttempt(dst []byte, a Attempt) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, a.Epoch)
	return binary.LittleEndian.AppendUint64(dst, uint64(a.ID))
}

// AppendLineage appends a lineage to dst: 16 bytes.
func AppendLineage(dst []byte, l Lineage) []byte { return AppendAttempt(dst, Attempt(l)) }

// AppendConfiguration appends the data of a KindConfig entry to dst.
func AppendConfiguration(dst []byte, c Configuration) []byte {
	count := uint64(len(c.Voters))
	if len(c.Members) > 0 {
		count += withMembers
	}
	dst = binary.AppendUvarint(dst, count)
	for _, v := range c.Voters {
		dst = AppendVoter(dst, v)
	}
	if len(c.Members) > 0 {
		dst = AppendNames(dst, c.Members)
	}
	return dst
}

// AppendNames appends a sorted list of members' names to dst.
func AppendNames(dst []byte, names []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(names)))
	for _, name := range names {
		dst = AppendText(dst, name)
	}
	return dst
}

// AppendVoter appends a voter to dst.
func AppendVoter(dst []byte, v Voter) []byte {
	return binary.LittleEndian.AppendUint64(AppendText(dst, v.Name), uint64(v.Store))
}

// AppendFounding appends the data of a KindFound entry to dst. The index is not
// part of it: it is that of the entry.
func AppendFounding(dst []byte, f Founding) []byte {
	dst = AppendVoter(AppendAttempt(dst, f.Attempt), f.Voter)
	for _, names := range [...]string{f.Loss.Held, f.setAsideText(), f.Loss.Absent} {
		dst = AppendText(dst, names[:min(len(names), maxLossBytes)])
	}
	return dst
}

// AppendFoundings appends a list of foundings to dst, each with its index.
func AppendFoundings(dst []byte, foundings []Founding) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(foundings)))
	for _, f := range foundings {
		dst = binary.LittleEndian.AppendUint64(dst, f.Index)
		dst = AppendFounding(dst, f)
	}
	return dst
}

// AppendEpoch appends the data of a KindBump entry to dst.
func AppendEpoch(dst []byte, epoch uint64) []byte {
	return binary.LittleEndian.AppendUint64(dst, epoch)
}

// DecodeConfiguration reads the data of a KindConfig entry.
func DecodeConfiguration(data []byte) (Configuration, error) {
	r := Reader{Rest: data}
	c := r.Configuration()
	return c, r.Done("configuration")
}

// DecodeFounding reads the data of a KindFound entry that stands at index.
func DecodeFounding(data []byte, index uint64) (Founding, error) {
	r := Reader{Rest: data}
	f := r.Founding(index)
	return f, r.Done("founding")
}

// DecodeEpoch reads the data of a KindBump entry.
func DecodeEpoch(data []byte) (uint64, error) {
	r := Reader{Rest: data}
	epoch := r.Uint64()
	return epoch, r.Done("epoch")
}

// Reader takes values off the front of Rest. After the first value that does
// not fit, every further one is zero and Done reports the failure, so that a
// decoder can read a whole structure and check once.
type Reader struct {
	Rest []byte
	bad  bool
}

// Failed reports whether a value did not fit.
func (r *Reader) Failed() bool { return r.bad }

// Fail marks the input as malformed.
func (r *Reader) Fail() {
	r.bad = true
	r.Rest = nil
}

// Done returns an error that names what was read unless every value fitted and
// nothing is left.
func (r *Reader) Done(what string) error {
	if r.bad || len(r.Rest) != 0 {
		return fmt.Errorf("decode %s: %w", what, ErrMalformed)
	}
	return nil
}

// Byte takes one byte.
func (r *Reader) Byte() byte {
	if len(r.Rest) < 1 {
		r.Fail()
		return 0
	}
	b := r.Rest[0]
	r.Rest = r.Rest[1:]
	return b
}

// Uint32 takes a little-endian number.
func (r *Reader) Uint32() uint32 {
	if len(r.Rest) < 4 {
		r.Fail()
		return 0
	}
	n := binary.LittleEndian.Uint32(r.Rest)
	r.Rest = r.Rest[4:]
	return n
}

// Uint64 takes a little-endian number.
func (r *Reader) Uint64() uint64 {
	if len(r.Rest) < 8 {
		r.Fail()
		return 0
	}
	n := binary.LittleEndian.Uint64(r.Rest)
	r.Rest = r.Rest[8:]
	return n
}

// Uvarint takes a variable-length number.
func (r *Reader) Uvarint() uint64 {
	n, size := binary.Uvarint(r.Rest)
	if size <= 0 {
		r.Fail()
		return 0
	}
	r.Rest = r.Rest[size:]
	return n
}

// Bytes takes n bytes; the result shares memory with the input.
func (r *Reader) Bytes(n uint64) []byte {
	if n > uint64(len(r.Rest)) {
		r.Fail()
		return nil
	}
	b := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return b
}

// Text takes what AppendText appended; one of more than limit bytes does not fit.
func (r *Reader) Text(limit uint64) string {
	size := r.Uvarint()
	if size > limit {
		r.Fail()
		return ""
	}
	return string(r.Bytes(size))
}

// Attempt takes an attempt.
func (r *Reader) Attempt() Attempt { return Attempt{Epoch: r.Uint64(), ID: AttemptID(r.Uint64())} }

// Lineage takes a lineage.
func (r *Reader) Lineage() Lineage { return Lineage(r.Attempt()) }

// Voter takes a voter.
func (r *Reader) Voter() Voter { return Voter{Name: r.Text(MaxNameBytes), Store: StoreID(r.Uint64())} }

// Founding takes what AppendFounding appended; index is that of the entry.
func (r *Reader) Founding(index uint64) Founding {
	f := Founding{Attempt: r.Attempt(), Index: index, Voter: r.Voter(),
		Loss: Loss{Held: r.Text(maxLossBytes), SetAside: r.Text(maxLossBytes), Absent: r.Text(maxLossBytes)}}
	f.readSetAsideText()
	return f
}

// Foundings takes what AppendFoundings appended.
func (r *Reader) Foundings() (foundings []Founding) {
	count := r.Uvarint()
	if count > uint64(len(r.Rest)/minFoundingBytes) {
		r.Fail()
		return nil
	}
	for range count {
		foundings = append(foundings, r.Founding(r.Uint64()))
	}
	return foundings
}

// Configuration takes a configuration; its voters must be in order.
func (r *Reader) Configuration() Configuration {
	count := r.Uvarint()
	hasMembers := count >= withMembers
	if hasMembers {
		count -= withMembers
	}
	if count > maxConfigurationVoters {
		r.Fail()
		return Configuration{}
	}
	var c Configuration
	for range count {
		v := r.Voter()
		if n := len(c.Voters); n > 0 && c.Voters[n-1].Name >= v.Name {
			r.Fail()
		}
		if r.bad {
			return Configuration{}
		}
		c.Voters = append(c.Voters, v)
	}
	if hasMembers {
		if c.Members = r.Names(); len(c.Members) == 0 {
			r.Fail()
			return Configuration{}
		}
	}
	return c
}

// Names takes what AppendNames appended; the names must be in order.
func (r *Reader) Names() (names []string) {
	count := r.Uvarint()
	if count > maxConfigurationVoters {
		r.Fail()
		return nil
	}
	for range count {
		name := r.Text(MaxNameBytes)
		if n := len(names); r.bad || n > 0 && names[n-1] >= name {
			r.Fail()
			return nil
		}
		names = append(names, name)
	}
	return names
}
