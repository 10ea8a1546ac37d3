package wire

import "strconv"

// LineTerms are what a source of Holdfast tells its origin across a leaf connection, in the metadata of the
// consumer. Such a source needs few heartbeats. The zero value stands for any other source.
type LineTerms struct {
	MaxPayload int // the largest header and payload that the connection takes, in bytes
	Rate       int // the cap on copying in bytes per second, 0 for none
}

const (
	maxPayloadKey = "holdfast.line.max_payload"
	rateKey       = "holdfast.line.rate"
)

// AddTo writes the terms into a consumer's metadata.
func (t LineTerms) AddTo(metadata map[string]string) {
	if t != (LineTerms{}) {
		metadata[maxPayloadKey], metadata[rateKey] = strconv.Itoa(t.MaxPayload), strconv.Itoa(t.Rate)
	}
}

// LineTermsOf reads the terms in a consumer's metadata.
func LineTermsOf(metadata map[string]string) LineTerms {
	number := func(key string) int {
		n, _ := strconv.ParseUint(metadata[key], 10, 31) // 0 if it is missing or malformed
		return int(n)
	}
	return LineTerms{MaxPayload: number(maxPayloadKey), Rate: number(rateKey)}
}

// Withheld is the header of a heartbeat with the stream sequence of the next message, while that cannot cross the line.
const Withheld = "Holdfast-Withheld"
