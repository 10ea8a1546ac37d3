package nodestatus

import "time"

// Finding is a problem of the application or of its upkeep, which does not keep the cluster from serving.
// It has no subject and no payload.
type Finding struct {
	Kind string `json:"kind"`
	// Account, Stream and Consumer are "" unless the finding is about a consumer.
	Account  string `json:"account,omitempty"`
	Stream   string `json:"stream,omitempty"`
	Consumer string `json:"consumer,omitempty"`
	// Cause is a sentence that stands alone.
	Cause  string `json:"cause"`
	Remedy string `json:"remedy"`
	// Since is the start of the problem, by this node's clock.
	Since time.Time `json:"since"`
}
