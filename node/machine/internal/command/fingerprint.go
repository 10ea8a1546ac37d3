package command

import "encoding/binary"

// The lengths of a fingerprint. Backup directories store hashes of fingerprints, so these never change.
const (
	// fingerprintBytes include the timestamp of a batch, and end before any payload.
	fingerprintBytes = HeaderSize + 3
	// A move has zero as its timestamp, so its fingerprint includes the source of its first message.
	moveFingerprintBytes = HeaderSize + 16
)

// Fingerprint returns the first bytes of a batch, which distinguish it from other batches at the same
// log index. Read returns the first size bytes of the batch, or an error if it is shorter.
func Fingerprint(read func(size uint32) ([]byte, error)) ([]byte, error) {
	start, err := read(fingerprintBytes)
	if err != nil {
		return nil, err
	}
	if timestamp := binary.LittleEndian.Uint64(start[1:]); timestamp == 0 {
		return read(moveFingerprintBytes)
	}
	return start, nil
}
