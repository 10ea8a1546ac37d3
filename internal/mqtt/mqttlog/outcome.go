package mqttlog

import "holdfast/protocol"

// EventKind says what has happened.
type EventKind uint8

// The kinds of events.
const (
	Responded      EventKind = iota + 1 // the Request of From has its Outcome
	Connected                           // From holds Session
	Detached                            // From no longer holds Session
	Ended                               // Session is gone
	Rescheduled                         // Session has no connection, and its Due has changed
	Ready                               // the window of Session has changed; once for a session and an entry
	Published                           // a publish has its Outcome
	PatternAdded                        // the Registry queues messages for Pattern
	PatternRemoved                      // it no longer does
	Offered                             // a connection of From.Host has got a message of a user's stream, which may not keep it
	ReplayResumed                       // From has yet to get retained messages of Pattern, below the sequence in Place

	// These let a host keep copies of the messages of users' streams.
	Stored    // the message at Place is queued, and its publisher awaits no acknowledgement
	Displaced // it has made space for a newer one, and the queues count that under Cause
	Assigned  // From gets the displaced message in the place of its shared subscription
	Purged    // the messages below Place that match Pattern are no longer wanted
)

// Outcome is the result of a command.
type Outcome uint8

// The outcomes.
const (
	Done      Outcome = iota
	Resumed           // a connect has found its session
	Duplicate         // a publish has repeated an unreleased packet ID, and has stored nothing
	NotFound          // a release has named an unknown packet ID
	Stale             // the connection holds no session, or the will is gone
	Stopped           // an earlier publish of the connection was refused
	Refused           // by a stream
	Unmet             // the condition of IfRetained does not hold
)

// Cause says why a client has lost a message, or why its message was refused. Checkpoints store its number.
type Cause byte

// The causes.
const (
	FullQueue  Cause = iota + 1 // the queue of the session, or all queues together, had reached a limit
	Removed                     // the message left its stream before the client had it
	TooLarge                    // for the client's maximum packet size
	SlowClient                  // a connection without a stored session did not take its messages

	Forbidden     // the user may not publish the topic
	StreamRefused // by the stream that listens to the topic
	NoSpace
	NoMemory
	Overload
	RetainedLimit
	ForbiddenFilter // the user may not subscribe to it
	SubscriptionLimit

	Withdrawn // somebody has replaced or deleted the stored message before the client had it
	OtherUser // another user has begun a clean session with the same client ID
	NoTopic   // the subject of the message is no valid topic
	BadPacket // a refusal: the packet has broken a rule or a limit, and has ended its connection

	// Logs have these from level 9 on.
	UnstoredWill // a stream, a queue or the retained messages had no space for the client's will
	NoLeader     // a refusal: the node could not store or retain a message, because it had no leader

	// These need feature.SharedQueues.
	SessionExpired // with the message in its queue
	RemovedFilter  // counts the subscriptions that another user has ended, and no messages
	SessionLimit   // a refusal: the stored sessions or their subscriptions have used up their share of the memory budget

	// These need feature.Bridges.
	Unstorable     // a bridge has acknowledged an incoming message that can never be stored
	ClientRejected // the client's PUBACK or PUBREC had a failure
	Unqueued       // its stream cannot keep the message for a bridge, so it has crossed at most with QoS 0

	// This needs feature.RestoredMirrors.
	BeforeRestore // a mirror has stored a command that may have reached the devices before a restore, or that is stale

	lastCause = BeforeRestore
)

var causeNames = [...]string{
	FullQueue: "full_queue", Removed: "removed_from_stream", TooLarge: "maximum_packet_size", SlowClient: "slow_client",
	Forbidden: "forbidden", StreamRefused: "stream_refused", NoSpace: "no_space", NoMemory: "no_memory", Overload: "overload",
	RetainedLimit: "retained_limit", ForbiddenFilter: "forbidden_filter", SubscriptionLimit: "subscription_limit",
	Withdrawn: "replaced_or_deleted", OtherUser: "other_user", NoTopic: "invalid_topic", BadPacket: "invalid_packet",
	UnstoredWill: "unstored_will", NoLeader: "no_leader",
	SessionExpired: "session_expired", RemovedFilter: "other_user_unsubscribed", SessionLimit: "session_limit",
	Unstorable: "unstorable", ClientRejected: "rejected_by_client", Unqueued: "not_queued",
	BeforeRestore: "before_restore",
}

// String returns the name that operators see.
func (c Cause) String() string { return causeNames[c] }

// IsRefusal reports whether the cause is about something that the client has asked for.
func (c Cause) IsRefusal() bool {
	return (Forbidden <= c && c <= SubscriptionLimit) || c == BadPacket || c == NoLeader || c == SessionLimit
}

// IsIntended reports whether somebody has asked for the loss, so that it is listed and raises no alarm.
func (c Cause) IsIntended() bool { return c == Withdrawn || c == SessionExpired }

// ReadCause decodes a cause, or 0 for none.
func ReadCause(r *protocol.Reader) Cause { return Cause(ReadAtMost(r, uint64(lastCause))) }

// Causes returns all causes.
func Causes() (all []Cause) {
	for c := FullQueue; c <= lastCause; c++ {
		all = append(all, c)
	}
	return all
}

// BeforeTopic stands in the detail of a BadPacket between the rule and the topic or filter that has broken it.
const BeforeTopic = "; the client sent: "
