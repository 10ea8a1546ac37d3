package stanmap

// ImportEndpoint is the part of ImportSubject between $JS.API. and the cluster ID. It is among the
// other requests of a migration, so that one permission covers them all.
const ImportEndpoint = "STREAM.MIGRATE.CHANNEL"

// ImportSubject returns the subject of Import requests.
func ImportSubject(clusterID string) string { return "$JS.API." + ImportEndpoint + "." + clusterID }

// MaxImportPending is the most pending messages in one Import.
const MaxImportPending = 40_000

// Import is a request, in JSON, that opens a channel. If it names a durable, it also creates or
// replaces that durable, which must not be open.
type Import struct {
	Channel string `json:"channel"`
	Durable
	// Append adds Pending, which must be above the durable's pending messages, and changes nothing else.
	Append bool `json:"append,omitempty"`
	// Delete removes the durable, if it exists.
	Delete bool `json:"delete,omitempty"`
	// List asks for the durables of the channel, and changes nothing.
	List bool `json:"list,omitempty"`
	// Describe asks for PrivateChannels. It needs no channel, and changes nothing.
	Describe bool `json:"describe,omitempty"`
}

// Durable is a durable subscription or a durable queue group.
type Durable struct {
	ClientID     string   `json:"client_id,omitempty"`
	DurableName  string   `json:"durable_name,omitempty"`
	QueueGroup   string   `json:"queue_group,omitempty"`
	LastSent     uint64   `json:"last_sent,omitempty"`
	Pending      []uint64 `json:"pending,omitempty"`       // ascending; only in a request
	PendingCount int      `json:"pending_count,omitempty"` // only in a response
	MaxInflight  int      `json:"max_inflight,omitempty"`
	AckWait      int      `json:"ack_wait,omitempty"` // seconds
}

// ImportResponse is the response to an Import.
type ImportResponse struct {
	Error    string    `json:"error,omitempty"`
	Durables []Durable `json:"durables,omitempty"`
	// PrivateChannels is the server's Settings.PrivateChannels.
	PrivateChannels bool `json:"private_channels,omitempty"`
}
