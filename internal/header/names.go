package header

// RequestDigest names the header with a decimal digest of the request that a message ID stands for. Within its
// duplicate window, a stream refuses that ID with another digest, where it would otherwise acknowledge a duplicate.
const RequestDigest = "Holdfast-Request-Digest"

// ResentIDPrefix begins the message ID of a dead letter that was sent again.
const ResentIDPrefix = "dead-letter:"
