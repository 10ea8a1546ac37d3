package fleet

import (
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/sitereport"
)

// The stream keeps a report under PREFIX.SITE.SLOT, where the slot is a hash of the member's name. So one site
// takes at most 2 MiB, however many names it uses. Names that differ in one character never share a slot.
const slotsPerSite = 128

// ErrFull means that the stream may have refused reports, so those that it has may be outdated.
var ErrFull = errors.New("the stream of the reports is full; remove the sites that fill it with --forget, and run the command once with --create-stream")

// slotTransform returns the mapping from members to slots. The prefix ends with a dot.
func slotTransform(prefix string) *jetstream.SubjectTransformConfig {
	return &jetstream.SubjectTransformConfig{Source: prefix + "*.*", Destination: fmt.Sprintf("%s{{wildcard(1)}}.{{partition(%d,2)}}", prefix, slotsPerSite)}
}

// slotOf is the function partition of the NATS server's subject mappings.
func slotOf(member string) string {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(member))
	return strconv.Itoa(int(hash.Sum32() % slotsPerSite))
}

// publishedSubject undoes slotTransform with the report's list of members, which includes the sender. The slot
// serves as the name unless exactly one member has that slot.
func publishedSubject(stored string, payload []byte) string {
	report, err := sitereport.Decode(payload)
	if err != nil {
		return stored
	}
	at := strings.LastIndexByte(stored, '.') + 1
	senders := slices.DeleteFunc(report.Members, func(m sitereport.Member) bool { return slotOf(m.Name) != stored[at:] })
	if len(senders) != 1 {
		return stored
	}
	return stored[:at] + senders[0].Name
}

// isFull reports whether a stream lacks the space for another report, or has more reports than Load reads.
func isFull(info *jetstream.StreamInfo) bool {
	config, state := &info.Config, &info.State
	return state.NumSubjects > maxStored || config.Discard == jetstream.DiscardNew &&
		(config.MaxMsgs > 0 && int64(state.Msgs) >= config.MaxMsgs || config.MaxBytes > 0 && int64(state.Bytes)+2*sitereport.MaxBytes > config.MaxBytes)
}
