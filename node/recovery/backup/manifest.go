package backup

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"holdfast/protocol"
)

// manifestVersion is the version of a manifest, and of the directory around it.
const manifestVersion = 1

// manifest describes one backup of a directory. It is not encrypted, because the next run reads it
// without a secret key. So it holds nothing of the messages.
type manifest struct {
	Version    int     `json:"version"`
	Header     Header  `json:"header"`
	History    history `json:"history"`
	Recipients string  `json:"recipients,omitempty"` // Recipients.Fingerprint
	Parts      []part  `json:"parts"`                // ascending, and without overlap
	// Series is set only for a backup of a Series.
	Series seriesFields `json:"series,omitzero"`
	// AcceptWiped tells the node of Dir.AcceptWiped. It is never stored.
	AcceptWiped bool `json:"accept_wiped,omitempty"`
}

// history places a backup in the life of its cluster.
type history struct {
	Origin entryTerm `json:"origin"` // of entry 1, which restores and foundings keep
	End    entryTerm `json:"end"`    // of the last entry
	// Diverged says that the log does not continue the log of the backup before, or only through a restore.
	Diverged bool `json:"diverged,omitempty"`
}

// entryTerm is an entry's lineage, as epoch and ID, and its term.
type entryTerm [3]uint64

func (t entryTerm) lineage() protocol.Lineage {
	return protocol.Lineage{Epoch: t[0], ID: protocol.AttemptID(t[1])}
}

// part describes a file with entries of one range of indexes.
type part struct {
	Entries indexSet  `json:"entries"`
	End     entryTerm `json:"end"`   // of the last entry
	Bytes   int64     `json:"bytes"` // about the size of the entries before compression
	// Samples has the fingerprints of the last entries, four bytes of distance from the last index and
	// eight of hash for each.
	Samples []byte `json:"samples,omitempty"`
	// Holes is a hash of the content if the node could not read all of it. Such a file is never reused.
	Holes []byte `json:"holes,omitempty"`
	// Used are the entries that belong to this backup. It is empty if all do.
	Used indexSet `json:"used,omitempty"`
	// Erasures is the number of erasures whose messages the file is known to lack. It is set from level 12 on.
	Erasures uint64 `json:"erasures,omitempty"`
	// File is the name that a Series has given the part.
	File string `json:"file,omitempty"`
	// Lacking tells the node that the directory has no usable file. It is never stored.
	Lacking bool `json:"lacking,omitempty"`
}

// plainBytes returns about the size of a restored store if no entry is compressed. Header.Bytes may be far less, although a
// shared file has its entries in the form that they had when it was written.
func (m *manifest) plainBytes() (sum int64) {
	const most = 1 << 60 // as in Header.isValid
	for i := range m.Parts {
		sum = min(sum+min(m.Parts[i].Bytes, most), most)
	}
	return max(sum, m.Header.Bytes)
}

func (p *part) used() indexSet {
	if len(p.Used) > 0 {
		return p.Used
	}
	return p.Entries
}

// fileOf returns the path of a part in the directory. Files of the same name have the same entries.
func (m *manifest) fileOf(p *part) string {
	first, last, _ := p.Entries.span()
	hash := sha256.Sum256(fmt.Appendf(nil, "%d %q %d %x %x %x", m.Header.Level, m.Recipients, p.End, p.Entries, p.Samples, p.Holes))
	return fmt.Sprintf("%s/%012d-%012d-%x", entriesDir, first, last, hash[:12])
}

// encode returns JSON in one Zstandard frame.
func (m *manifest) encode() []byte {
	text, _ := json.Marshal(m) // fails only after the year 9999
	return newEncoder().zstd.EncodeAll(text, nil)
}

func (m *manifest) isValid() bool {
	end := uint64(0)
	for i := range m.Parts {
		p := &m.Parts[i]
		first, last, _ := p.Entries.span()
		firstUsed, lastUsed, _ := p.used().span()
		if first <= end || firstUsed < first || lastUsed > last || len(p.Samples)%sampleBytes != 0 {
			return false
		}
		end = last
	}
	return m.Version == manifestVersion && end <= m.Header.Index && m.Header.isValid()
}
