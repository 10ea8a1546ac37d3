package schema

// Tiers are the limits of an account for streams and consumers of 1 to MaxReplicas replicas. The zero
// value stands for an account without tiers.
type Tiers [MaxReplicas]Tier

// Tier limits the streams with one number of replicas. Bytes count once, however many replicas there are.
// The numbers have the meaning of those of a whole account.
type Tier struct {
	Present              bool  `json:"present,omitempty"` // without it, the account may have nothing in this tier
	MaxMemory            int64 `json:"max_memory,omitempty"`
	MaxStore             int64 `json:"max_storage,omitempty"`
	MaxStreams           int64 `json:"max_streams,omitempty"`
	MaxConsumers         int64 `json:"max_consumers,omitempty"`
	MaxAckPending        int64 `json:"max_ack_pending,omitempty"`
	MemoryMaxStreamBytes int64 `json:"memory_max_stream_bytes,omitempty"`
	StoreMaxStreamBytes  int64 `json:"storage_max_stream_bytes,omitempty"`
	MaxBytesRequired     bool  `json:"max_bytes_required,omitempty"`
}
