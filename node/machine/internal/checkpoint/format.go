package checkpoint

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"

	"holdfast/protocol"
)

// The kinds of keys. In key order, every value comes after the values that it refers to.
const (
	KeyStream        = 1  // creation time, account, configuration
	KeyStreamState   = 2  // a large state continues in pages numbered from 1
	KeyNames         = 3  // a page of subjects, by number
	KeyBlock         = 4  // columns of a block, by its first sequence
	KeyAlive         = 5  // liveness bitmap of a block; absent if all its messages are live
	KeyDedup         = 6  // a page of message IDs, by number
	KeySchedule      = 7  // when a schedule is due, by its sequence
	KeyConsumer      = 8  // stream, creation time, configuration
	KeyConsumerState = 9  // continues in pages like KeyStreamState
	KeyConsumerCount = 10 // the pending messages and the losses; separate because every publish may change them
	KeyEntries       = 11 // sizes of segments of the log, by number of the chunk
	KeyLimits        = 12 // limits of an account, by incarnation of the command that set them
	KeyOutboxes      = 24 // the notices of all accounts, by 0; continues in pages like KeyStreamState
	KeyCalendar      = 25 // the corrections of the date, by 0; from level 3 on, with the noted offset from level 4 on
	KeyLosses        = 26 // the declared losses, by 0; from level 4 on
	KeyGaps          = 27 // the gaps of sources and mirrors, by 0; from level 5 on
	KeyClearedLosses = 28 // the log index up to which the losses of consumers are cleared, by 0; from level 6 on
	KeyLedger        = 29 // of a stream; from level 7 on; continues in pages like KeyStreamState
	KeyDeclared      = 30 // the digests of the applied definitions, by 0; from level 4 on; continues in pages like KeyStreamState
	KeyErasures      = 31 // the entries with erased messages, by 0; from level 12 on; continues in pages like KeyStreamState
	// Package streaming has the kinds from 32 to 34, and package mqtt those from 35 to 39.
	KeyLevel = 255 // the cluster's level, by 0; absent at protocol.BaseLevel
)

const (
	// Version is the version of the values. Each version only adds to the one before, so one decoder
	// reads all. Version is written from level 11 on, SweepsVersion at level 10, QueuesVersion at level 9, OutcomeVersion at level 8,
	// LedgerVersion at level 7, LossVersion at level 6, MiddleVersion at the levels 3 to 5, and BaseVersion at protocol.BaseLevel.
	Version        = 13 // a notice in an outbox may be for MQTT sessions
	SweepsVersion  = 12
	QueuesVersion  = 11
	OutcomeVersion = 10
	LedgerVersion  = 9
	LossVersion    = 8
	MiddleVersion  = 7
	BaseVersion    = 6
	OldestVersion  = 5
	// TrailerSize is the length of the version and the checksum at the end of a value.
	TrailerSize = 5
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC32C of data.
func Checksum(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }

// appendTrailer turns a body into a value.
func appendTrailer(key, body []byte, version byte) []byte {
	body = append(body, version)
	return binary.LittleEndian.AppendUint32(body, valueSum(key, body))
}

func valueSum(key, versioned []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, versioned)
}

// CheckValue verifies the trailer of a value and returns a copy of its body.
func CheckValue(key, value []byte) ([]byte, error) {
	if (len(key) != 9 && len(key) != 17) || len(value) < TrailerSize {
		return nil, fmt.Errorf("restore key %x: %w", key, protocol.ErrMalformed)
	}
	end := len(value) - 4
	if valueSum(key, value[:end]) != binary.LittleEndian.Uint32(value[end:]) {
		return nil, fmt.Errorf("restore key %x: checksum does not match: %w", key, protocol.ErrMalformed)
	}
	if version := value[end-1]; version < OldestVersion || version > Version {
		return nil, fmt.Errorf("restore key %x: %w", key, protocol.CheckVersion("the value", version, Version))
	}
	return bytes.Clone(value[:end-1]), nil
}

// FindKind returns the index of the first of the sorted pairs whose kind is at least kind.
func FindKind(all []protocol.Pair, kind byte) int {
	at, _ := slices.BinarySearchFunc(all, kind, func(p protocol.Pair, kind byte) int { return cmp.Compare(p.Key[0], kind) })
	return at
}

// JoinParts undoes Object.PutParts. It returns the first pair with the bodies of its continuation
// pages appended, and the number of those pages.
func JoinParts(pairs []protocol.Pair) (whole protocol.Pair, parts int) {
	whole = pairs[0]
	for _, p := range pairs[1:] {
		if len(whole.Key) != 9 || !bytes.Equal(p.Key, binary.BigEndian.AppendUint64(bytes.Clone(whole.Key), uint64(parts+1))) {
			break
		}
		whole.Value = append(whole.Value, p.Value...)
		parts++
	}
	return whole, parts
}
