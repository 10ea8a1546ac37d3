// Package losscause names the causes for which a message is lost or refused. The state machine counts by them, and
// the status chooses its remedies by them.
package losscause

// Cause says why a message was lost or refused. Checkpoints store its number, so a new cause goes last.
type Cause uint8

// The causes of a loss.
const (
	MaxMsgs       Cause = iota
	MaxBytes            // of the stream
	MaxPerSubject       // in a stream that is no bucket and keeps more than one message of a subject
	MaxAge
	TTL        // of the message
	MaxDeliver // without dead letters
	Corruption // no member had a good copy
	Purge
	Delete   // of a single message, also by a mirror that follows deletes
	Replaced // by a newer value or a rollup
	Term     // without dead letters
	Reset    // of the consumer, to a later message
	Filter   // the consumer's filters no longer cover the message
	Inactive // the consumer was removed at its inactive_threshold

	// These causes are reasons for which a stream refuses a message. So are the first three limits. Only Sealed is also
	// the cause of a loss, that of a schedule.
	MaxMsgSize
	Sealed
	AccountLimit
	Headers // the stream does not allow them, or they are invalid
	NoSpace
	NoMemory
	Overload
	Rights // of the owner of a push consumer that delivers into the stream

	// These causes are counted from level 8 on.
	Condition       // of a message that Holdfast has passed on, such as an expected sequence; a refusal
	Retention       // an interest stream or a work queue has not kept a schedule
	Outbox          // too many messages waited to be republished
	ConsumerDeleted // by a request, on an interest stream
	NoInterest      // an interest stream had no consumer for the message
	BeforeStart     // a limit has removed a message that is older than the consumer, before its first delivery
)

var causes = [...]struct {
	name     string
	intended bool
}{
	MaxMsgs:       {"max_msgs", false},
	MaxBytes:      {"max_bytes", false},
	MaxPerSubject: {"max_msgs_per_subject", false},
	MaxAge:        {"max_age", false},
	TTL:           {"ttl", false},
	MaxDeliver:    {"max_deliver", false},
	Corruption:    {"corruption", false},
	Purge:         {"purge", true},
	Delete:        {"delete", true},
	Replaced:      {"replaced", true},
	Term:          {"term", true},
	Reset:         {"reset", true},
	Filter:        {"filter", true},
	Inactive:      {"inactive_threshold", false},
	MaxMsgSize:    {"max_msg_size", false},
	Sealed:        {"sealed", false},
	AccountLimit:  {"account_limit", false},
	Headers:       {"headers", false},
	NoSpace:       {"no_space", false},
	NoMemory:      {"no_memory", false},
	Overload:      {"overload", false},
	Rights:        {"rights", false},

	Condition:       {"condition", false},
	Retention:       {"retention", false},
	Outbox:          {"full_outbox", false},
	ConsumerDeleted: {"consumer_deleted", true},
	NoInterest:      {"no_interest", true},
	BeforeStart:     {"before_start", true},
}

// String returns the name that operators see.
func (c Cause) String() string { return causes[c].name }

// Intended reports whether a client or an operator has asked for the loss.
func (c Cause) Intended() bool { return causes[c].intended }

// IsLimit reports whether the cause is a limit in the stream's configuration.
func (c Cause) IsLimit() bool { return c <= MaxAge }

// Known reports whether this release has the cause.
func (c Cause) Known() bool { return int(c) < len(causes) }

// Named returns the cause with that result of String.
func Named(name string) (Cause, bool) {
	for c := range causes {
		if causes[c].name == name {
			return Cause(c), true
		}
	}
	return 0, false
}
