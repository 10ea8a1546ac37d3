package stanpb

// The values of SubscriptionRequest.StartPosition.
const (
	StartNewOnly int32 = iota
	StartLastReceived
	StartTimeDelta
	StartSequence
	StartFirst
)

// PubMsg publishes a message to a channel.
type PubMsg struct {
	ClientID string
	Guid     string
	Subject  string
	Reply    string
	Data     []byte
	ConnID   []byte
	Sha256   []byte
}

func (m *PubMsg) fields() []field {
	return []field{
		{1, &m.ClientID}, {2, &m.Guid}, {3, &m.Subject}, {4, &m.Reply},
		{5, &m.Data}, {6, &m.ConnID}, {10, &m.Sha256},
	}
}

// PubAck is the response to a PubMsg.
type PubAck struct {
	Guid  string
	Error string
}

func (m *PubAck) fields() []field {
	return []field{{1, &m.Guid}, {2, &m.Error}}
}

// MsgProto delivers a message to a subscription.
type MsgProto struct {
	Sequence        uint64
	Subject         string
	Reply           string
	Data            []byte
	Timestamp       int64 // nanoseconds since 1970
	Redelivered     bool
	RedeliveryCount uint32
	CRC32           uint32
}

func (m *MsgProto) fields() []field {
	return []field{
		{1, &m.Sequence}, {2, &m.Subject}, {3, &m.Reply}, {4, &m.Data},
		{5, &m.Timestamp}, {6, &m.Redelivered}, {7, &m.RedeliveryCount}, {10, &m.CRC32},
	}
}

// Append appends the message's encoding. It allocates only if dst is too small.
func (m *MsgProto) Append(dst []byte) []byte { return appendFields(dst, m.fields()) }

// Ack acknowledges a delivery.
type Ack struct {
	Subject  string
	Sequence uint64
}

func (m *Ack) fields() []field {
	return []field{{1, &m.Subject}, {2, &m.Sequence}}
}

// ConnectRequest registers a client.
type ConnectRequest struct {
	ClientID       string
	HeartbeatInbox string
	Protocol       int32
	ConnID         []byte
	PingInterval   int32 // seconds
	PingMaxOut     int32
}

func (m *ConnectRequest) fields() []field {
	return []field{
		{1, &m.ClientID}, {2, &m.HeartbeatInbox}, {3, &m.Protocol}, {4, &m.ConnID},
		{5, &m.PingInterval}, {6, &m.PingMaxOut},
	}
}

// ConnectResponse names the subjects of all other requests.
type ConnectResponse struct {
	PubPrefix        string
	SubRequests      string
	UnsubRequests    string
	CloseRequests    string
	Error            string
	SubCloseRequests string
	PingRequests     string
	PingInterval     int32 // seconds
	PingMaxOut       int32
	Protocol         int32
	PublicKey        string
}

func (m *ConnectResponse) fields() []field {
	return []field{
		{1, &m.PubPrefix}, {2, &m.SubRequests}, {3, &m.UnsubRequests}, {4, &m.CloseRequests},
		{5, &m.Error}, {6, &m.SubCloseRequests}, {7, &m.PingRequests}, {8, &m.PingInterval},
		{9, &m.PingMaxOut}, {10, &m.Protocol}, {100, &m.PublicKey},
	}
}

// Ping asks whether a connection is still registered.
type Ping struct {
	ConnID []byte
}

func (m *Ping) fields() []field { return []field{{1, &m.ConnID}} }

// PingResponse is the response to a Ping.
type PingResponse struct {
	Error string
}

func (m *PingResponse) fields() []field { return []field{{1, &m.Error}} }

// SubscriptionRequest starts or resumes a subscription.
type SubscriptionRequest struct {
	ClientID       string
	Subject        string
	QGroup         string
	Inbox          string
	MaxInFlight    int32
	AckWaitInSecs  int32
	DurableName    string
	StartPosition  int32
	StartSequence  uint64
	StartTimeDelta int64 // nanoseconds
}

func (m *SubscriptionRequest) fields() []field {
	return []field{
		{1, &m.ClientID}, {2, &m.Subject}, {3, &m.QGroup}, {4, &m.Inbox},
		{5, &m.MaxInFlight}, {6, &m.AckWaitInSecs}, {7, &m.DurableName}, {10, &m.StartPosition},
		{11, &m.StartSequence}, {12, &m.StartTimeDelta},
	}
}

// SubscriptionResponse is the response to a SubscriptionRequest or an UnsubscribeRequest.
type SubscriptionResponse struct {
	AckInbox string
	Error    string
}

func (m *SubscriptionResponse) fields() []field {
	return []field{{2, &m.AckInbox}, {3, &m.Error}}
}

// UnsubscribeRequest ends or closes a subscription.
type UnsubscribeRequest struct {
	ClientID    string
	Subject     string
	Inbox       string
	DurableName string
}

func (m *UnsubscribeRequest) fields() []field {
	return []field{{1, &m.ClientID}, {2, &m.Subject}, {3, &m.Inbox}, {4, &m.DurableName}}
}

// CloseRequest unregisters a client.
type CloseRequest struct {
	ClientID string
}

func (m *CloseRequest) fields() []field { return []field{{1, &m.ClientID}} }

// CloseResponse is the response to a CloseRequest.
type CloseResponse struct {
	Error string
}

func (m *CloseResponse) fields() []field { return []field{{1, &m.Error}} }
