package wire

// The headers with which two Holdfast clusters continue a copy after the origin has got a new identity.
const (
	// NextSequence is in a request to reset a consumer. It is the first sequence that the receiver lacks,
	// under the identity that the request names.
	NextSequence = "Holdfast-Next-Sequence"
	// SharedSequence is in the response to a request that names a former identity. It is the last sequence
	// that stands for the same message under both identities.
	SharedSequence = "Holdfast-Shared-Sequence"
)
