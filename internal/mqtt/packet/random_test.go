package packet

import (
	"math/rand/v2"
	"strings"
)

// generator makes valid packets of one version.
type generator struct {
	*rand.Rand
	version Version
}

func newGenerator(version Version) generator {
	return generator{Rand: rand.New(rand.NewPCG(1, uint64(version))), version: version}
}

func (g generator) coin() bool { return g.IntN(2) == 0 }
func (g generator) qos() byte  { return byte(g.IntN(3)) }
func (g generator) id() uint16 { return uint16(1 + g.IntN(65535)) }

// text is sometimes long, so that lengths have one, two and three bytes.
func (g generator) text() string {
	word := []string{"a", "plant/7", "Living room", "°C", "𝄞/", "$x"}[g.IntN(6)]
	if g.IntN(100) == 0 {
		return strings.Repeat(word, 3000)
	}
	return strings.Repeat(word, 1+g.IntN(8))
}

func (g generator) data() []byte { return append([]byte(g.text()), 0, 0xff) }

func (g generator) reason(t Type) Reason {
	switch {
	case g.version == V5:
		for {
			if r := Reason(g.IntN(256)); reasons[r].allowed.has(t) {
				return r
			}
		}
	case t == ConnAck:
		return returnCodes[g.IntN(len(returnCodes))]
	case t == SubAck:
		return []Reason{0, 1, 2, UnspecifiedError}[g.IntN(4)]
	}
	return Success
}

func (g generator) packet() *Packet {
	last := Disconnect
	if g.version == V5 {
		last = Auth
	}
	p := &Packet{Type: Type(1 + g.IntN(int(last)))}
	p.Properties = g.properties(p.Type)
	switch p.Type {
	case Connect:
		p.Login = g.login()
	case ConnAck:
		p.Reason = g.reason(ConnAck)
		p.SessionPresent = g.version > V31 && p.Reason == Success && g.coin()
	case Publish:
		*p = Packet{Type: Publish, Properties: p.Properties, QoS: g.qos(), Retain: g.coin(), Topic: g.text(), Payload: g.data()}
		if p.QoS > 0 {
			p.ID = g.id()
			p.Duplicate = g.coin()
		}
	case PubAck, PubRec, PubRel, PubComp:
		p.ID = g.id()
		p.Reason = g.reason(p.Type)
	case Subscribe, Unsubscribe:
		p.ID = g.id()
		for range 1 + g.IntN(3) {
			p.Filters = append(p.Filters, g.filter(p.Type))
		}
	case SubAck, UnsubAck:
		p.ID = g.id()
		if p.Type == SubAck || g.version == V5 {
			p.Reasons = []Reason{g.reason(p.Type), g.reason(p.Type)}
		}
	case Disconnect, Auth:
		p.Reason = g.reason(p.Type)
	}
	return p
}

func (g generator) filter(t Type) Filter {
	f := Filter{Filter: g.text() + "/#"}
	if t == Subscribe {
		f.QoS = g.qos()
	}
	if t == Subscribe && g.version == V5 {
		f.NoLocal = g.coin()
		f.RetainAsPublished = g.coin()
		f.RetainHandling = RetainHandling(g.IntN(3))
	}
	return f
}

func (g generator) login() *Login {
	login := &Login{Version: g.version, ClientID: g.text(), CleanStart: g.coin(), KeepAlive: g.id(), HasUser: g.coin()}
	login.Bridge = g.version < V5 && g.coin()
	login.HasPassword = (login.HasUser || g.version == V5) && g.coin()
	if login.HasUser {
		login.User = g.text()
	}
	if login.HasPassword {
		login.Password = g.data()
	}
	if g.coin() {
		login.Will = &Will{Topic: g.text(), Payload: g.data(), QoS: g.qos(), Retain: g.coin(), Properties: g.properties(inWill)}
	}
	return login
}

// properties does not use propertyRules, so that it checks that table.
func (g generator) properties(place Type) *Properties {
	if g.version < V5 || place == PingReq || place == PingResp || place != Auth && g.coin() {
		return nil
	}
	p := &Properties{}
	for range 1 + g.IntN(3) {
		p.User = append(p.User, UserProperty{Name: g.text(), Value: g.text()})
	}
	maybe := func(set func(), types ...Type) {
		if in(types...).has(place) && g.coin() {
			set()
		}
	}
	maybe(func() { p.PayloadFormat = new(byte(g.IntN(2))) }, Publish, inWill)
	maybe(func() { p.MessageExpiry = new(g.Uint32()) }, Publish, inWill)
	maybe(func() { p.ContentType = new(g.text()) }, Publish, inWill)
	maybe(func() { p.ResponseTopic = g.text() }, Publish, inWill)
	maybe(func() { p.CorrelationData = g.data() }, Publish, inWill)
	maybe(func() { p.SubscriptionIDs = []uint32{1 + g.Uint32N(1<<28-1)>>g.IntN(28)} }, Publish, Subscribe)
	maybe(func() { p.TopicAlias = g.id() }, Publish)
	maybe(func() { p.SessionExpiry = new(g.Uint32()) }, Connect, ConnAck, Disconnect)
	maybe(func() { p.WillDelay = g.Uint32() }, inWill)
	maybe(func() { p.ReceiveMaximum = g.id() }, Connect, ConnAck)
	maybe(func() { p.MaximumPacketSize = g.Uint32() }, Connect, ConnAck)
	maybe(func() { p.TopicAliasMaximum = g.id() }, Connect, ConnAck)
	maybe(func() { p.RequestProblemInfo = new(g.coin()) }, Connect)
	maybe(func() { p.RequestResponseInfo = true }, Connect)
	maybe(func() { p.AuthData = g.data() }, Connect, ConnAck, Auth)
	maybe(func() { p.AssignedClientID = g.text() }, ConnAck)
	maybe(func() { p.ServerKeepAlive = new(g.id()) }, ConnAck)
	maybe(func() { p.MaximumQoS = new(byte(g.IntN(2))) }, ConnAck)
	maybe(func() { p.RetainAvailable = new(g.coin()) }, ConnAck)
	maybe(func() { p.WildcardsAvailable = new(g.coin()) }, ConnAck)
	maybe(func() { p.SubscriptionIDsAvailable = new(g.coin()) }, ConnAck)
	maybe(func() { p.SharedAvailable = new(g.coin()) }, ConnAck)
	maybe(func() { p.ResponseInfo = g.text() }, ConnAck)
	maybe(func() { p.ServerReference = g.text() }, ConnAck, Disconnect)
	maybe(func() { p.ReasonString = g.text() }, ConnAck, PubAck, PubRec, PubRel, PubComp, SubAck, UnsubAck, Disconnect, Auth)
	if place == Auth || p.AuthData != nil {
		p.AuthMethod = new(g.text())
	}
	return p
}
