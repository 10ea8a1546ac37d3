package frontend

// Sourcer is a front end whose streams copy the messages of other streams.
type Sourcer interface {
	// Sources appends the state of each source and mirror to a list. Only a leader has any.
	Sources(list []Source) []Source
}

// Source is the state of a mirror, or of one source of a stream.
type Source struct {
	Account string `json:"account"` // as the NATS server names it
	Stream  string `json:"stream"`
	Origin  string `json:"origin"`        // the name of the stream that it copies
	API     string `json:"api,omitempty"` // the API prefix of an external origin
	// Lag is the number of messages that are not copied yet, as of the last contact with the origin.
	Lag uint64 `json:"lag"`
	// Stalled is "" while messages can be copied, and otherwise gives the reason.
	Stalled string `json:"stalled,omitempty"`
	// OfSilentSite is true for a stalled source whose origin is at a silent site. The status sets it.
	OfSilentSite bool `json:"of_silent_site,omitempty"`
	// Stopped is true for a mirror that is stalled because it may have messages which its origin lacks.
	Stopped bool `json:"stopped,omitempty"`
	// UnknownHistory is true for a stopped bucket of an invited site, whose hub shares none of the histories that it has followed.
	UnknownHistory bool `json:"unknown_history,omitempty"`
	// Incomplete is true for a mirror that copies, but cannot keep all messages of its origin. Stalled then says why.
	Incomplete bool `json:"incomplete,omitempty"`
	// PassedOver counts the messages that a mirror has taken for old ones by their dates, after a restore of its origin. It is 0 a day later.
	PassedOver uint64 `json:"passed_over,omitempty"`

	// The last fields describe the messages that a source has passed over under this leader. They are 0 a day later, and if the
	// stream intends that.

	// SkippedUpTo is the origin's sequence behind which a new source has begun. Skipped is how many messages for the source
	// the origin had up to there, or 0 if the origin does not say.
	SkippedUpTo uint64 `json:"skipped_up_to,omitempty"`
	Skipped     uint64 `json:"skipped,omitempty"`
	// Duplicates counts the messages whose Nats-Msg-Id the stream knew from elsewhere. An entry without an Origin
	// has only this count, for all removed sources of its stream.
	Duplicates uint64 `json:"duplicates,omitempty"`
}
