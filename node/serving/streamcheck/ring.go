package streamcheck

import (
	"fmt"
	"math"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/stan/stanmap"
)

// A ring is a stream that discards old messages at its max_bytes. It discards nothing before it has
// reached that size. So a ring that fills the store first stops, and all other large streams stop with it.

const (
	mebibyte = 1 << 20
	// A store needs up to overheadBytes beside its messages, and a small one needs half of its size: for the
	// reserve, the segments, and the discarded messages that stay until the second checkpoint.
	overheadBytes = 48 * mebibyte
	// Rings may have ringPercent of the rest. The remainder is for the index, for the unused ends of blocks,
	// and for dead bytes between live ones.
	ringPercent = 75
	// A store limit of at least absurdLimitBytes, beyond the size of its disk, was probably meant as bytes.
	absurdLimitBytes = mebibyte * mebibyte
)

// RingBytes returns the max_bytes of a ring, or 0 for any other stream. Memory storage counts too, because its
// messages are in the same store. A channel of NATS Streaming does not count, because it has a large default.
func RingBytes(config *server.StreamConfig) int64 {
	if config.Discard != server.DiscardOld || config.Metadata[stanmap.ChannelKey] != "" {
		return 0
	}
	return max(config.MaxBytes, 0)
}

// FittingBytes returns the sum of max_bytes that rings can have in a store of that size, in whole MiB.
func FittingBytes(storeBytes int64) int64 {
	usable := storeBytes - min(storeBytes/2, overheadBytes)
	return usable / mebibyte * ringPercent / 100 * mebibyte
}

// CheckRing refuses a ring that a store with that limit cannot hold, or that is larger than the store's whole file system.
// Old is the stream's present configuration, or nil. A ring that exists may keep or lower its max_bytes.
func (s Space) CheckRing(config, old *server.StreamConfig) *server.ApiError {
	size := RingBytes(config)
	if old != nil && size <= RingBytes(old) {
		return nil
	}
	exceedsLimit, exceedsDisk := s.Limit > 0 && size > FittingBytes(s.Limit), s.Disk > 0 && size > s.Disk
	if !exceedsLimit && !exceedsDisk {
		return nil
	}
	bound, storeBytes := "file system", s.Disk
	if s.Limit > 0 && (s.Disk == 0 || s.Limit < s.Disk) {
		bound, storeBytes = "limit", s.Limit
	}
	fitting := FittingBytes(storeBytes)
	refusal := *server.NewJSStorageResourcesExceededError() // the server shares the original
	refusal.Description += fmt.Sprintf(": the store could fill up before this stream discards old messages; its %s of %d MiB fits a max_bytes of %d (%d MiB)",
		bound, storeBytes/mebibyte, fitting, fitting/mebibyte)
	return &refusal
}

// CheckFileStore refuses a stream whose max_bytes exceeds the node's max_file_store. A limit of 0 or less is none. Old is
// as for CheckRing. A channel is exempt, because NATS Streaming opens it without this check and with a large default.
func CheckFileStore(config, old *server.StreamConfig, limitBytes int64) *server.ApiError {
	exempt := config.Storage == server.MemoryStorage || config.Metadata[stanmap.ChannelKey] != ""
	doesNotGrow := old != nil && old.Storage == config.Storage && config.MaxBytes <= old.MaxBytes
	if limitBytes <= 0 || config.MaxBytes <= limitBytes || exempt || doesNotGrow {
		return nil
	}
	return server.NewJSStorageResourcesExceededError()
}

// Space is what bounds a store, in bytes. A zero stands for no limit, or for an unknown size.
type Space struct {
	Limit     int64 // store_limit_mb, or jetstream.max_file_store
	Disk      int64 // the size of the file system
	Reachable int64 // the store's files, and the free space of the file system
}

// LimitWarning returns a warning about a limit that seems to be in the wrong unit, or "".
func (s Space) LimitWarning() string {
	if s.Limit < absurdLimitBytes || s.Disk == 0 || s.Limit <= s.Disk {
		return ""
	}
	return fmt.Sprintf("the store's limit of %d MiB has no effect, because its disk has only %d MiB: store_limit_mb counts MiB and not bytes, so correct or remove it",
		s.Limit/mebibyte, s.Disk/mebibyte)
}

// RingWarning returns a warning if the rings among the streams do not fit together, or "".
func (s Space) RingWarning(streams []Stream) string {
	size, bound, remedy := s.Limit, "the store's limit", "raise that limit"
	if s.Reachable > 0 && (size <= 0 || s.Reachable < size) {
		size, bound, remedy = s.Reachable, "the store's disk space", "free up space"
	}
	var largest Stream
	sum, rings := int64(0), 0
	for _, stream := range streams {
		if stream.RingBytes > largest.RingBytes {
			largest = stream
		}
		if stream.RingBytes > 0 {
			sum += min(stream.RingBytes, math.MaxInt64-sum)
			rings++
		}
	}
	fitting := FittingBytes(size)
	if size <= 0 || sum <= fitting {
		return ""
	}
	name := fmt.Sprintf("stream %q of account %s", largest.Name, DisplayName(largest.Account))
	problem := fmt.Sprintf("%s discards old messages only at %d MiB", name, roundedUp(sum))
	if rings > 1 {
		problem = fmt.Sprintf("%d streams discard old messages only at %d MiB together (the largest is %s)", rings, roundedUp(sum), name)
	}
	return fmt.Sprintf("%s, but %s of %d MiB fits %d MiB, so the store can fill up and refuse all publishes: lower max_bytes to that size, or %s",
		problem, bound, size/mebibyte, fitting/mebibyte, remedy)
}

// roundedUp returns a positive number of bytes in MiB.
func roundedUp(bytes int64) int64 { return (bytes-1)/mebibyte + 1 }
