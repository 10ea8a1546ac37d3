package fleet

import (
	"encoding/json"
	"errors"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/internal/sites/sitelink"
	"holdfast/internal/sites/sitereport"
)

// ErrFull means that the stream may have refused reports, so those that it has may be outdated.
var ErrFull = errors.New("the stream of the reports is full; remove the sites that fill it with --forget, and run the command once with --create-stream")

// reportStream returns sitelink.ReportStream as a client needs it. The prefix ends with a dot.
func reportStream(prefix string) (config jetstream.StreamConfig) {
	encoded, _ := json.Marshal(sitelink.ReportStream(strings.TrimSuffix(prefix, "."))) // its policies are valid
	_ = json.Unmarshal(encoded, &config)
	return config
}

// slotOf is the function partition of the NATS server's subject mappings.
func slotOf(member string) string {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(member))
	return strconv.Itoa(int(hash.Sum32() % sitelink.SlotsPerSite))
}

// publishedSubject undoes the mapping to slots with the report's list of members, which includes the sender. The slot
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
