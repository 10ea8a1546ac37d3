package packet

import (
	"fmt"
	"slices"
)

var typeNames = [...]string{
	Connect: "CONNECT", ConnAck: "CONNACK", Publish: "PUBLISH", PubAck: "PUBACK", PubRec: "PUBREC", PubRel: "PUBREL",
	PubComp: "PUBCOMP", Subscribe: "SUBSCRIBE", SubAck: "SUBACK", Unsubscribe: "UNSUBSCRIBE", UnsubAck: "UNSUBACK",
	PingReq: "PINGREQ", PingResp: "PINGRESP", Disconnect: "DISCONNECT", Auth: "AUTH",
}

// String returns the name that the specification uses, such as "PUBACK".
func (t Type) String() string {
	if t < Connect || t > Auth {
		return fmt.Sprintf("packet type %d", byte(t))
	}
	return typeNames[t]
}

// places is a set of packet types.
type places uint16

// inWill is the place of a will's properties. It takes the bit of the reserved type 0.
const inWill Type = 0

func in(types ...Type) (set places) {
	for _, t := range types {
		set |= 1 << t
	}
	return set
}

func (set places) has(t Type) bool { return set&(1<<t) != 0 }

// reasons has the name of each reason code, and the packets that may carry it (section 2.4).
var reasons = [256]struct {
	name    string
	allowed places
}{
	Success:                 {"success", in(ConnAck, PubAck, PubRec, PubRel, PubComp, SubAck, UnsubAck, Disconnect, Auth)},
	0x01:                    {"granted QoS 1", in(SubAck)},
	0x02:                    {"granted QoS 2", in(SubAck)},
	DisconnectWithWill:      {"disconnect with will message", in(Disconnect)},
	NoMatchingSubscribers:   {"no matching subscribers", in(PubAck, PubRec)},
	NoSubscriptionExisted:   {"no subscription existed", in(UnsubAck)},
	0x18:                    {"continue authentication", in(Auth)},
	0x19:                    {"re-authenticate", in(Auth)},
	UnspecifiedError:        {"unspecified error", in(ConnAck, PubAck, PubRec, SubAck, UnsubAck, Disconnect)},
	MalformedPacket:         {"malformed packet", in(ConnAck, Disconnect)},
	ProtocolError:           {"protocol error", in(ConnAck, Disconnect)},
	ImplementationError:     {"implementation specific error", in(ConnAck, PubAck, PubRec, SubAck, UnsubAck, Disconnect)},
	UnsupportedVersion:      {"unsupported protocol version", in(ConnAck)},
	ClientIDNotValid:        {"client identifier not valid", in(ConnAck)},
	BadUserOrPassword:       {"bad user name or password", in(ConnAck)},
	NotAuthorized:           {"not authorized", in(ConnAck, PubAck, PubRec, SubAck, UnsubAck, Disconnect)},
	ServerUnavailable:       {"server unavailable", in(ConnAck)},
	ServerBusy:              {"server busy", in(ConnAck, Disconnect)},
	banned:                  {"banned", in(ConnAck)},
	ServerShuttingDown:      {"server shutting down", in(Disconnect)},
	BadAuthMethod:           {"bad authentication method", in(ConnAck, Disconnect)},
	KeepAliveTimeout:        {"keep alive timeout", in(Disconnect)},
	SessionTakenOver:        {"session taken over", in(Disconnect)},
	TopicFilterInvalid:      {"topic filter invalid", in(SubAck, UnsubAck, Disconnect)},
	TopicNameInvalid:        {"topic name invalid", in(ConnAck, PubAck, PubRec, Disconnect)},
	PacketIDInUse:           {"packet identifier in use", in(PubAck, PubRec, SubAck, UnsubAck)},
	PacketIDNotFound:        {"packet identifier not found", in(PubRel, PubComp)},
	ReceiveMaximumExceeded:  {"receive maximum exceeded", in(Disconnect)},
	TopicAliasInvalid:       {"topic alias invalid", in(Disconnect)},
	PacketTooLarge:          {"packet too large", in(ConnAck, Disconnect)},
	0x96:                    {"message rate too high", in(Disconnect)},
	QuotaExceeded:           {"quota exceeded", in(ConnAck, PubAck, PubRec, SubAck, Disconnect)},
	AdministrativeAction:    {"administrative action", in(Disconnect)},
	PayloadFormatInvalid:    {"payload format invalid", in(ConnAck, PubAck, PubRec, Disconnect)},
	RetainNotSupported:      {"retain not supported", in(ConnAck, Disconnect)},
	QoSNotSupported:         {"QoS not supported", in(ConnAck, Disconnect)},
	0x9c:                    {"use another server", in(ConnAck, Disconnect)},
	0x9d:                    {"server moved", in(ConnAck, Disconnect)},
	0x9e:                    {"shared subscriptions not supported", in(SubAck, Disconnect)},
	ConnectionRateExceeded:  {"connection rate exceeded", in(ConnAck, Disconnect)},
	MaximumConnectTimeEnded: {"maximum connect time", in(Disconnect)},
	0xa1:                    {"subscription identifiers not supported", in(SubAck, Disconnect)},
	0xa2:                    {"wildcard subscriptions not supported", in(SubAck, Disconnect)},
}

const banned Reason = 0x8a

// String returns the name that the specification uses, such as "not authorized".
func (r Reason) String() string {
	if name := reasons[r].name; name != "" {
		return name
	}
	return fmt.Sprintf("reason code 0x%02x", byte(r))
}

// returnCodes are the meanings of the return codes of a CONNACK before MQTT 5 (MQTT 3.1.1, section 3.2.2.3).
var returnCodes = []Reason{Success, UnsupportedVersion, ClientIDNotValid, ServerUnavailable, BadUserOrPassword, NotAuthorized}

// returnCode returns the nearest return code. Most failures have none, and "server unavailable" lets the client try again.
func (r Reason) returnCode() byte {
	switch {
	case r == banned || r == BadAuthMethod:
		r = NotAuthorized
	case !slices.Contains(returnCodes, r):
		r = ServerUnavailable
	}
	return byte(slices.Index(returnCodes, r))
}
