package packet

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
)

// wire builds a short packet from its first byte and its body in hex. It inserts the remaining length.
func wire(text string) []byte {
	b := unhex(text)
	return append([]byte{b[0], byte(len(b) - 1)}, b[1:]...)
}

func unhex(text string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

// The starts of a CONNECT, up to its level.
const (
	mqtt   = "10 0004 4d515454 "
	mqisdp = "10 0006 4d5149736470 "
)

func show(p *Packet) []byte {
	text, _ := json.Marshal(p)
	return text
}

func wantSame(t *testing.T, got, want *Packet) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got  %s\nwant %s", show(got), show(want))
	}
}

func mustDecode(t *testing.T, version Version, raw []byte) *Packet {
	t.Helper()
	p := &Packet{Topic: "left over", ID: 9}
	if err := Decode(version, raw, p); err != nil {
		t.Fatalf("%x: %v", raw, err)
	}
	return p
}

func TestDecodeRefusesBadPackets(t *testing.T) {
	for _, test := range []struct {
		version Version
		packet  string
		reason  Reason
		text    string
	}{
		{V5, "00", MalformedPacket, "type 0"},
		{V311, "f0", MalformedPacket, "type 15"},
		{V5, "c1", MalformedPacket, "reserved flags"},
		{V5, "60 0001", MalformedPacket, "reserved flags"},
		{V311, "8a 0001 000161 00", MalformedPacket, "reserved flags"},
		{V5, "c0 00", MalformedPacket, "after the last field"},
		{V311, "40 0001 00", MalformedPacket, "after the last field"},
		{V311, "e0 00", MalformedPacket, "after the last field"},
		{V5, "40 00", MalformedPacket, "packet ID is incomplete"},
		{V5, "40 0000", ProtocolError, "packet ID is 0"},
		{V5, "40 0001 92", ProtocolError, "reason code"},
		{V5, "62 0001 10", ProtocolError, "reason code"},
		{V5, "e0 01", ProtocolError, "reason code"},

		{V5, "36 000161 0001 00", MalformedPacket, "QoS is 3"},
		{V5, "38 000161 00", MalformedPacket, "DUP"},
		{V5, "32 000161 0000 00", ProtocolError, "packet ID is 0"},
		{V5, "30 ffff61", MalformedPacket, "topic is incomplete"},
		{V5, "30 00012b 00", TopicNameInvalid, "wildcard"},
		{V311, "30 00026123", TopicNameInvalid, "wildcard"},
		{V311, "30 0000", ProtocolError, "topic is empty"},
		{V5, "30 0000 00", ProtocolError, "topic is empty"},
		{V311, "30 000100", MalformedPacket, "UTF-8"},
		{V311, "30 0002c080", MalformedPacket, "UTF-8"},
		{V311, "30 0003eda080", MalformedPacket, "UTF-8"},
		{V311, "30 000109", MalformedPacket, "control"},
		{V311, "30 00017f", MalformedPacket, "control"},
		{V311, "30 0002c29f", MalformedPacket, "control"},
		{V311, "30 0003efb790", MalformedPacket, "non-character"},
		{V311, "30 0004f09fbfbf", MalformedPacket, "non-character"},

		{V5, "30 000161", MalformedPacket, "property length is incomplete"},
		{V5, "30 000161 8000", MalformedPacket, "shortest form"},
		{V5, "30 000161 ffffff7f", MalformedPacket, "properties is incomplete"},
		{V5, "30 000161 02 0200 000000", MalformedPacket, "expiry interval is incomplete"},
		{V5, "30 000161 02 0400", MalformedPacket, "unknown identifier"},
		{V5, "30 000161 02 ff00", MalformedPacket, "unknown identifier"},
		{V5, "30 000161 05 1100000001", MalformedPacket, "not allowed"},
		{V5, "30 000161 04 0100 0100", ProtocolError, "more than once"},
		{V5, "30 000161 02 0102", ProtocolError, "neither 0 nor 1"},
		{V5, "30 000161 03 230000", TopicAliasInvalid, "alias is 0"},
		{V5, "30 000161 04 08000123", ProtocolError, "response topic"},
		{V5, "30 000161 03 080000", ProtocolError, "response topic"},
		{V5, "30 000161 06 26000100 0000", MalformedPacket, "NUL"},

		{V5, "82 0001 00", ProtocolError, "no topic filter"},
		{V311, "a2 0001", ProtocolError, "no topic filter"},
		{V311, "82 0001 000161", MalformedPacket, "options is incomplete"},
		{V311, "82 0001 000101 00", MalformedPacket, "control"},
		{V311, "82 0001 000161 04", MalformedPacket, "requested QoS"},
		{V5, "82 0001 00 000161 40", MalformedPacket, "reserved bit"},
		{V5, "82 0001 00 000161 03", ProtocolError, "maximum QoS"},
		{V5, "82 0001 00 000161 30", ProtocolError, "retain handling"},
		{V5, "82 0001 00 000a2473686172652f672f61 04", ProtocolError, "No Local"},
		{V5, "82 0001 02 0b00 000161 00", ProtocolError, "identifier is 0"},
		{V5, "82 0001 04 0b01 0b02 000161 00", ProtocolError, "more than once"},
		{V5, "90 0001 00", ProtocolError, "no reason code"},
		{V311, "90 0001 87", ProtocolError, "reason code"},
		{V5, "b0 0001 00 01", ProtocolError, "reason code"},

		{V5, "20 02 00 00", MalformedPacket, "acknowledge flag"},
		{V5, "20 01 87 00", ProtocolError, "session is present"},
		{V5, "20 00 00 02 2402", ProtocolError, "maximum QoS"},
		{V311, "20 00 06", ProtocolError, "return code"},
		{V5, "f0 18 00", ProtocolError, "authentication method"},

		// The version of a CONNECT is the one that Decode must report.
		{0, "10 0004 48545450 04 02 0000 0000", ProtocolError, "protocol name"},
		{V311, mqtt + "06 02 0000 0000", UnsupportedVersion, "level"},
		{V311, mqtt + "03 02 0000 0000", UnsupportedVersion, "level"},
		{V311, mqtt + "85 02 0000 00 0000", UnsupportedVersion, "level"},
		{V31, mqisdp + "05 02 0000 00 0000", UnsupportedVersion, "level"},
		{V5, "11 0004 4d515454 05 02 0000 00 0000", MalformedPacket, "reserved flags"},
		{V5, mqtt + "05 03 0000 00 0000", MalformedPacket, "reserved connect flag"},
		{V5, mqtt + "05 0a 0000 00 0000", MalformedPacket, "without a will"},
		{V5, mqtt + "05 22 0000 00 0000", MalformedPacket, "without a will"},
		{V5, mqtt + "05 1e 0000 00 0000 00 000161 0000", MalformedPacket, "will is 3"},
		{V5, mqtt + "05 06 0000 00 0000 00 000123 0000", TopicNameInvalid, "will topic"},
		{V5, mqtt + "05 06 0000 00 0000 00 0000 0000", ProtocolError, "will topic"},
		{V5, mqtt + "05 06 0000 00 0000 03 230001 000161 0000", MalformedPacket, "not allowed"},
		{V5, mqtt + "05 02 0000 05 1800000001 0000", MalformedPacket, "not allowed"},
		{V5, mqtt + "05 02 0000 03 210000 0000", ProtocolError, "receive maximum is 0"},
		{V5, mqtt + "05 02 0000 05 2700000000 0000", ProtocolError, "packet size is 0"},
		{V5, mqtt + "05 02 0000 03 160000 0000", ProtocolError, "without a method"},
		{V5, mqtt + "05 02 0000 00 00010a", MalformedPacket, "client ID"},
		{V311, mqtt + "04 42 0000 0000 0000", MalformedPacket, "without a user name"},
		{V311, mqtt + "04 82 0000 0000", MalformedPacket, "user name is incomplete"},
		{V311, mqtt + "04 00 0000 0000", ClientIDNotValid, "needs a client ID"},
		{V31, mqisdp + "03 02 0000 0000", ClientIDNotValid, "client ID is empty"},
	} {
		var p Packet
		err := Decode(test.version, wire(test.packet), &p)
		if bad, ok := errors.AsType[*Error](err); !ok || bad.Reason != test.reason || !strings.Contains(bad.Text, test.text) {
			t.Errorf("%s: got %#v, want %v with %q", test.packet, err, test.reason, test.text)
		}
		if p.Type == Connect && p.Login.Version != test.version {
			t.Errorf("%s: got version %d, want %d", test.packet, p.Login.Version, test.version)
		}
	}
}

func TestDecodeAcceptsUnusualPackets(t *testing.T) {
	for _, test := range []struct {
		version Version
		packet  string
		want    Packet
	}{
		{V5, "40 0001 00 00", Packet{Type: PubAck, ID: 1}},
		{V5, "f0", Packet{Type: Auth}},
		{V31, "6a 0001", Packet{Type: PubRel, ID: 1}},
		{V311, "a2 0001 00022361 0000", Packet{Type: Unsubscribe, ID: 1, Filters: []Filter{{Filter: "#a"}, {}}}},
		{V5, "30 0000 0d 230001 0b02 0b01 090000 030000", Packet{Type: Publish, Payload: []byte{}, Properties: &Properties{
			TopicAlias: 1, SubscriptionIDs: []uint32{2, 1}, CorrelationData: []byte{}, ContentType: new(""),
		}}},
		{V5, "e0 00 04 1f00010a", Packet{Type: Disconnect, Properties: &Properties{ReasonString: "\n"}}},
		{V31, mqtt + "05 00 0000 00 0000", Packet{Type: Connect, Login: &Login{Version: V5}}},
		{V5, mqisdp + "83 c0 0000 000161", Packet{Type: Connect, Login: &Login{Version: V31, Bridge: true, ClientID: "a"}}},
	} {
		wantSame(t, mustDecode(t, test.version, wire(test.packet)), &test.want)
	}
}

func TestAppendWritesTheShortestFormOfEachVersion(t *testing.T) {
	why := &Properties{ReasonString: "a"}
	for _, test := range []struct {
		version Version
		packet  Packet
		want    string
	}{
		{V5, Packet{Type: PubAck, ID: 1, Properties: &Properties{}}, "40 0001"},
		{V5, Packet{Type: PubAck, ID: 1, Reason: NotAuthorized}, "40 0001 87"},
		{V5, Packet{Type: PubAck, ID: 1, Properties: why}, "40 0001 00 04 1f000161"},
		{V311, Packet{Type: PubAck, ID: 1, Reason: NotAuthorized, Properties: why}, "40 0001"},
		{V5, Packet{Type: Disconnect}, "e0"},
		{V5, Packet{Type: Disconnect, Reason: SessionTakenOver}, "e0 8e"},
		{V5, Packet{Type: ConnAck, Properties: &Properties{TopicAliasMaximum: 2, ReceiveMaximum: 1}}, "20 00 00 06 210001 220002"},
		{V311, Packet{Type: ConnAck, Reason: QuotaExceeded, SessionPresent: true, Properties: why}, "20 00 03"},
		{V311, Packet{Type: ConnAck, Reason: BadAuthMethod}, "20 00 05"},
		{V31, Packet{Type: ConnAck, SessionPresent: true}, "20 00 00"},
		{V311, Packet{Type: SubAck, ID: 1, Reasons: []Reason{2, NotAuthorized}}, "90 0001 02 80"},
		{V311, Packet{Type: UnsubAck, ID: 1, Reasons: []Reason{NoSubscriptionExisted}}, "b0 0001"},
		{V311, Packet{Type: Subscribe, ID: 1, Filters: []Filter{{Filter: "a", QoS: 1, NoLocal: true}}}, "82 0001 000161 01"},
	} {
		if got := Append(nil, test.version, &test.packet); !bytes.Equal(got, wire(test.want)) {
			t.Errorf("%s: got %x, want %x", show(&test.packet), got, wire(test.want))
		}
	}
}

func TestLength(t *testing.T) {
	const refused = -1
	for start, want := range map[string]int{
		"": 0, "30": 0, "30 80": 0, "30 ffffff": 0, "c0 00 c0": 2, "30 7f": 129, "30 8001": 131, "30 ffffff7f": 1<<28 + 4,
		"30 8000": 3, "30 ff8000": 131, "00": refused, "30 ffffffff": refused,
	} {
		got, err := Length(unhex(start))
		if _, ok := errors.AsType[*Error](err); ok {
			got = refused
		}
		if got != want {
			t.Errorf("%q: got %d, %v; want %d", start, got, err, want)
		}
	}
}

func TestRandomPacketsSurviveARoundTrip(t *testing.T) {
	for _, version := range []Version{V31, V311, V5} {
		g := newGenerator(version)
		for range 2000 {
			p := g.packet()
			raw := Append(nil, version, p)
			if total, err := Length(raw); err != nil || total != len(raw) || Size(version, p) != total {
				t.Fatalf("%s has %d bytes; Length gives %d, %v, and Size %d", show(p), len(raw), total, err, Size(version, p))
			}
			wantSame(t, mustDecode(t, version, raw), p)
			if Decode(version, raw[:len(raw)-1], &Packet{}) == nil || Decode(version, append(raw, 0), &Packet{}) == nil {
				t.Fatalf("%s is accepted with a wrong length", show(p))
			}
		}
	}
}

func TestAllocations(t *testing.T) {
	publish := Append(nil, V5, &Packet{Type: Publish, QoS: 1, ID: 1, Topic: strings.Repeat("plant/", 20), Payload: []byte("on")})
	ack := wire("40 0001 10")
	full := &Packet{Type: Publish, Topic: "a", Properties: &Properties{ResponseTopic: "b", User: []UserProperty{{"c", "d"}}}}
	buffer := make([]byte, 0, Size(V5, full))
	var p Packet
	for name, test := range map[string]struct {
		run  func()
		want float64
	}{
		"decoding a PUBLISH": {func() { _ = Decode(V5, publish, &p) }, 1},
		"decoding an ack":    {func() { _ = Decode(V5, ack, &p) }, 0},
		"Length":             {func() { _, _ = Length(publish) }, 0},
		"Append":             {func() { Append(buffer, V5, full) }, 0},
		"Size":               {func() { Size(V5, full) }, 0},
	} {
		if got := testing.AllocsPerRun(10, test.run); got != test.want {
			t.Errorf("%s allocates %v times, want %v", name, got, test.want)
		}
	}
}

func TestNames(t *testing.T) {
	got := []string{PubRel.String(), Type(0).String(), NotAuthorized.String(), Reason(3).String()}
	if want := []string{"PUBREL", "packet type 0", "not authorized", "reason code 0x03"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// FuzzDecode checks that each input gets a reason code, or has a shortest form that is stable.
func FuzzDecode(f *testing.F) {
	f.Add(byte(2), wire(mqtt+"05 c6 003c 03 210001 000161 05 1800000001 000161 0000 000175 000170"))
	f.Add(byte(0), wire(mqisdp+"83 02 0000 000161"))
	f.Add(byte(2), wire("32 000161 0001 0a 230001 26000161000162 6f6e"))
	f.Add(byte(2), wire("82 0001 02 0b01 000123 2d"))
	f.Add(byte(1), wire("90 0001 02 80"))
	f.Fuzz(func(t *testing.T, level byte, raw []byte) {
		version := V31 + Version(level%3)
		// Most mutations change the length, and would get no further than the fixed header.
		if len(raw) >= 2 && len(raw)-2 < 0x80 && raw[1] < 0x80 {
			raw = bytes.Clone(raw)
			raw[1] = byte(len(raw) - 2)
		}
		var p Packet
		if err := Decode(version, raw, &p); err != nil {
			if bad, ok := errors.AsType[*Error](err); !ok || !bad.Reason.Failed() {
				t.Fatalf("got %#v", err)
			}
			return
		}
		shortest := Append(nil, version, &p)
		if len(shortest) > len(raw) || len(shortest) != Size(version, &p) {
			t.Fatalf("%x became %x, with the size %d", raw, shortest, Size(version, &p))
		}
		if again := Append(nil, version, mustDecode(t, version, shortest)); !bytes.Equal(again, shortest) {
			t.Fatalf("%x became %x", shortest, again)
		}
	})
}
