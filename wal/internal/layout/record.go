package layout

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sort"

	"holdfast/protocol"
)

// CheckpointVersion is the version of the checkpoint record.
const CheckpointVersion = 1

// Owner is who a store belongs to.
type Owner struct {
	Cluster string
	Member  string
}

// Checkpoint is the record of what changes with a checkpoint, or never.
//
//	| version 1 | cluster | member | replaced lineage 16 | number of granted attempts | each attempt 16 |
//	| index 8 | horizon 8 | epoch 8 | timestamp 8 | configuration | foundings | checksum 4             |
//
// The number and the lengths before the two names are uvarints. Package protocol encodes the configuration and the
// foundings.
type Checkpoint struct {
	Owner         Owner
	Replaced      protocol.Lineage
	Granted       []protocol.Attempt // every attempt that the store promised (rule P4)
	Index         uint64
	Horizon       uint64 // horizon <= index
	Configuration protocol.Configuration
	Epoch         uint64
	Foundings     []protocol.Founding
	Stamp         int64
}

// AppendTotals appends the totals of one bucket.
func AppendTotals(dst []byte, a Totals) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, a.Count)
	dst = binary.LittleEndian.AppendUint64(dst, a.Sum)
	return binary.LittleEndian.AppendUint64(dst, a.Bytes)
}

// ReadTotals reads what AppendTotals wrote.
func ReadTotals(r *protocol.Reader) Totals {
	count, sum := r.Uint64(), r.Uint64()
	return Totals{Count: count, Sum: sum, Bytes: r.Uint64()}
}

// RecordSum is the checksum that ends a record.
func RecordSum(record []byte) uint32 { return binary.LittleEndian.Uint32(record[len(record)-4:]) }

// AppendSum closes a record.
func AppendSum(dst []byte, name string) []byte {
	return binary.LittleEndian.AppendUint32(dst, namedSum(dst, name))
}

func namedSum(content []byte, name string) uint32 {
	return crc32.Update(crc32.Checksum([]byte(name), Castagnoli), Castagnoli, content)
}

// OpenRecord checks a record's checksum and version and returns a reader of the rest.
func OpenRecord(record []byte, name string, version byte) (protocol.Reader, error) {
	if len(record) < 5 {
		return protocol.Reader{}, fmt.Errorf("decode %s record: %w", name, protocol.ErrMalformed)
	}
	content := record[:len(record)-4]
	if namedSum(content, name) != RecordSum(record) {
		return protocol.Reader{}, fmt.Errorf("decode %s record: checksum mismatch", name)
	}
	if err := protocol.CheckVersion("it", content[0], version); err != nil {
		return protocol.Reader{}, fmt.Errorf("decode %s record: %w", name, err)
	}
	return protocol.Reader{Rest: content[1:]}, nil
}

// AppendCheckpoint appends the checkpoint record.
func AppendCheckpoint(dst []byte, c *Checkpoint) []byte {
	dst = append(dst, CheckpointVersion)
	dst = protocol.AppendText(dst, c.Owner.Cluster)
	dst = protocol.AppendText(dst, c.Owner.Member)
	dst = protocol.AppendLineage(dst, c.Replaced)
	dst = appendGranted(dst, c.Granted)
	dst = AppendCheckpointState(dst, c)
	return AppendSum(dst, CheckpointKey)
}

// DecodeCheckpoint checks and decodes the checkpoint record.
func DecodeCheckpoint(record []byte) (Checkpoint, error) {
	r, err := OpenRecord(record, CheckpointKey, CheckpointVersion)
	if err != nil {
		return Checkpoint{}, err
	}
	var c Checkpoint
	c.Owner.Cluster = string(r.Bytes(r.Uvarint()))
	c.Owner.Member = string(r.Bytes(r.Uvarint()))
	c.Replaced = r.Lineage()
	c.Granted = readGranted(&r)
	ReadCheckpointState(&r, &c)
	return c, r.Done("checkpoint record")
}

// AppendCheckpointState appends the part that a snapshot has too.
func AppendCheckpointState(dst []byte, c *Checkpoint) []byte {
	for _, n := range [...]uint64{c.Index, c.Horizon, c.Epoch, uint64(c.Stamp)} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	dst = protocol.AppendConfiguration(dst, c.Configuration)
	return protocol.AppendFoundings(dst, c.Foundings)
}

// ReadCheckpointState reads what AppendCheckpointState wrote.
func ReadCheckpointState(r *protocol.Reader, c *Checkpoint) {
	c.Index, c.Horizon, c.Epoch, c.Stamp = r.Uint64(), r.Uint64(), r.Uint64(), int64(r.Uint64())
	c.Configuration = r.Configuration()
	c.Foundings = r.Foundings()
	if c.Horizon > c.Index {
		r.Fail()
	}
}

// MaxGranted bounds the attempts that a store remembers; the oldest are given
// up first. A grant that is forgotten costs an operator's word, never data.
const MaxGranted = 1024

func appendGranted(dst []byte, granted []protocol.Attempt) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(granted)))
	for _, a := range granted {
		dst = protocol.AppendAttempt(dst, a)
	}
	return dst
}

func readGranted(r *protocol.Reader) (granted []protocol.Attempt) {
	count := r.Uvarint()
	if count > MaxGranted || count > uint64(len(r.Rest)/16) {
		r.Fail()
		return nil
	}
	for range count {
		granted = append(granted, r.Attempt())
	}
	return granted
}

// A mark is a key (index, big-endian) and a value (term, lineage, checksum).
const MarkValueBytes = 8 + 16 + 4

// MarkKey appends the key of a mark.
func MarkKey(dst []byte, m protocol.Mark) []byte {
	return binary.BigEndian.AppendUint64(dst, m.Index)
}

// AppendMarkValue appends the value of a mark.
func AppendMarkValue(dst []byte, m protocol.Mark) []byte {
	start := len(dst)
	dst = binary.LittleEndian.AppendUint64(dst, m.Term)
	dst = protocol.AppendLineage(dst, m.Lineage)
	return binary.LittleEndian.AppendUint32(dst, markSum(m.Index, dst[start:]))
}

func markSum(index uint64, content []byte) uint32 {
	key := binary.BigEndian.AppendUint64(nil, index)
	return crc32.Update(crc32.Checksum(key, Castagnoli), Castagnoli, content)
}

// DecodeMark checks and decodes a mark.
func DecodeMark(key, value []byte) (protocol.Mark, error) {
	if len(key) != 8 || len(value) != MarkValueBytes {
		return protocol.Mark{}, fmt.Errorf("decode mark: %w", protocol.ErrMalformed)
	}
	m := protocol.Mark{Index: binary.BigEndian.Uint64(key)}
	content := value[:MarkValueBytes-4]
	if markSum(m.Index, content) != binary.LittleEndian.Uint32(value[MarkValueBytes-4:]) {
		return protocol.Mark{}, fmt.Errorf("decode mark at %d: checksum mismatch", m.Index)
	}
	r := protocol.Reader{Rest: content}
	m.Term = r.Uint64()
	m.Lineage = r.Lineage()
	return m, nil
}

// HashMark is what the totals of the marks add up.
func HashMark(m protocol.Mark) uint64 {
	b := MarkKey(make([]byte, 0, 8+MarkValueBytes), m)
	return HashKey(AppendMarkValue(b, m))
}

// HashPair is what the totals of the pairs add up: the key with the checksum
// that is stored before the value.
func HashPair(key []byte, sum uint32) uint64 {
	b := append(make([]byte, 0, 64), key...)
	return HashKey(binary.LittleEndian.AppendUint32(b, sum))
}

// FindMark returns the run of the log that holds index, given the marks of a
// log that reaches at least there.
func FindMark(marks []protocol.Mark, index uint64) (protocol.Mark, bool) {
	// The search is nearly always for the newest run.
	if n := len(marks); n > 0 && marks[n-1].Index <= index {
		return marks[n-1], true
	}
	at := sort.Search(len(marks), func(i int) bool { return marks[i].Index > index })
	if at == 0 {
		return protocol.Mark{}, false
	}
	return marks[at-1], true
}

const (
	// MaxPairKeyBytes and MaxPairValueBytes bound a pair of the checkpoint.
	MaxPairKeyBytes   = 16 << 10
	MaxPairValueBytes = 16 << 20
	// PairSumBytes is the size of the checksum before each stored value of the checkpoint.
	PairSumBytes = 4
)

// PairSum returns the checksum before a stored value.
func PairSum(stored []byte) (uint32, bool) {
	if len(stored) < PairSumBytes {
		return 0, false
	}
	return binary.LittleEndian.Uint32(stored), true
}

// PairIntact reports whether a stored value matches its checksum.
func (s *Summer) PairIntact(key, stored []byte) bool {
	sum, ok := PairSum(stored)
	return ok && sum == s.Pair(key, stored[PairSumBytes:])
}
