package machine

import (
	"bytes"
	"math"
	"strings"
	"time"

	"holdfast/node/machine/internal/schema"
)

// publishHeaders are the headers that decide what becomes of a publish. The
// slices alias the header block; a header that is missing is nil. Of a header
// that occurs twice, the first counts.
type publishHeaders struct {
	id              []byte
	stream          []byte
	lastID          []byte
	lastSeq         []byte
	lastSubjectSeq  []byte
	lastSubject     []byte
	rollup          []byte
	ttl             []byte
	source          []byte
	increment       []byte
	atomicBatch     []byte
	rollupOfSubject bool // rollup is "sub"; otherwise, if set, it is "all"

	schedule       []byte
	scheduleTTL    []byte
	scheduleRollup []byte
	scheduleTarget []byte
	scheduleSource []byte
	scheduleNext   []byte
	scheduler      []byte
}

var (
	crlf       = []byte("\r\n")
	natsPrefix = []byte("Nats-")
)

// noHeaders are those of a message without a header block. Nobody writes to it.
var noHeaders publishHeaders

// read reads a header block. It does not allocate.
func (h *publishHeaders) read(block []byte) {
	*h = publishHeaders{}
	h.parse(block)
	h.rollupOfSubject = len(h.rollup) > 0 && bytes.EqualFold(h.rollup, []byte(schema.RollupSubject))
}

func (h *publishHeaders) parse(block []byte) {
	for {
		end := bytes.Index(block, crlf)
		if end < 0 {
			return
		}
		block = block[end+2:]
		if !bytes.HasPrefix(block, natsPrefix) {
			continue
		}
		line := block
		if end := bytes.Index(block, crlf); end >= 0 {
			line = block[:end]
		}
		key, value, ok := bytes.Cut(line, []byte(":"))
		if !ok {
			continue
		}
		if field := h.field(key); field != nil && *field == nil {
			for len(value) > 0 && value[0] == ' ' { // TrimLeft makes nil of an empty value
				value = value[1:]
			}
			*field = value
		}
	}
}

func (h *publishHeaders) field(key []byte) *[]byte {
	switch string(key) {
	case schema.HeaderMsgID:
		return &h.id
	case schema.HeaderExpectedStream:
		return &h.stream
	case schema.HeaderExpectedLastMsgID:
		return &h.lastID
	case schema.HeaderExpectedLastSeq:
		return &h.lastSeq
	case schema.HeaderExpectedSubjectSeq:
		return &h.lastSubjectSeq
	case schema.HeaderExpectedSubject:
		return &h.lastSubject
	case schema.HeaderRollup:
		return &h.rollup
	case schema.HeaderTTL:
		return &h.ttl
	case schema.HeaderStreamSource:
		return &h.source
	case schema.HeaderIncrement:
		return &h.increment
	case schema.HeaderBatchID:
		return &h.atomicBatch
	case schema.HeaderSchedule:
		return &h.schedule
	case schema.HeaderScheduleTTL:
		return &h.scheduleTTL
	case schema.HeaderScheduleRollup:
		return &h.scheduleRollup
	case schema.HeaderScheduleTarget:
		return &h.scheduleTarget
	case schema.HeaderScheduleSource:
		return &h.scheduleSource
	case schema.HeaderScheduleNext:
		return &h.scheduleNext
	case schema.HeaderScheduler:
		return &h.scheduler
	}
	return nil
}

// parseSequence reads a decimal number the way the NATS server does: what is
// none becomes a number that no sequence equals.
func parseSequence(digits []byte) uint64 {
	var n uint64
	for _, c := range digits {
		if c < '0' || c > '9' {
			return math.MaxUint64
		}
		n = n*10 + uint64(c-'0')
	}
	return n
}

// validTTL reports whether a Nats-TTL header is well formed: "never", a
// duration of a second or more, or a number of seconds (ADR-43). Zero is "no
// time to live".
func validTTL(value []byte) (zero, ok bool) {
	text := string(value)
	if strings.EqualFold(text, "never") {
		return false, true
	}
	if d, err := time.ParseDuration(text); err == nil {
		return false, d >= time.Second
	}
	n := parseSequence(value)
	return n == 0, n <= math.MaxInt64
}
