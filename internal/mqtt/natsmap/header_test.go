package natsmap

import (
	"bytes"
	"reflect"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	natsheader "holdfast/internal/header"
	"holdfast/internal/mqtt/packet"
)

func block(lines ...string) []byte {
	return []byte("NATS/1.0\r\n" + strings.Join(lines, "\r\n") + "\r\n\r\n")
}

func users(pairs ...string) (list []packet.UserProperty) {
	for i := 0; i < len(pairs); i += 2 {
		list = append(list, packet.UserProperty{Name: pairs[i], Value: pairs[i+1]})
	}
	return list
}

func TestHeaderFormat(t *testing.T) {
	if got := AppendHeader(nil, 0, nil); !bytes.Equal(got, block("Nmqtt-Pub:0")) {
		t.Errorf("got %q", got)
	}
	p := &packet.Properties{
		PayloadFormat: new(byte(1)), MessageExpiry: new(uint32(0)), ContentType: new("application/json"),
		ResponseTopic: "replies/pump 7", CorrelationData: []byte("\x00\x01id"),
		User: users("unit", "°C", "", "", "a: b", " 5% ", "unit", "\r\nnATS-Msg-Id: 1"),
	}
	want := block("Nmqtt-Pub:2", "Mqtt-Payload-Format: 1", "Mqtt-Message-Expiry: 0", "Mqtt-Content-Type: application/json",
		"Mqtt-Response-Topic: replies/pump 7", "Mqtt-Correlation-Data: %00%01id", "Mqtt-User-unit: %C2%B0C", "Mqtt-User-%: %",
		"Mqtt-User-a%3A%20b: %205%25%20", "Mqtt-User-unit: %0D%0AnATS%2DMsg-Id: 1")
	if got := AppendHeader(nil, 2, p); !bytes.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if got := ReadHeader(want); !reflect.DeepEqual(got, p) {
		t.Errorf("got %+v", got)
	}
}

func TestReadHeaderSkipsWhatMQTTCannotCarry(t *testing.T) {
	long := strings.Repeat("a", packet.MaxStringBytes+1)
	bad := []string{
		"Nats-Msg-Id: 1", "NMQTT-x: 1", "holdfast-ack: 1", "Mqtt-Unknown: 1", "no colon", "a: \xff", "a\x00: b", "a: " + long,
		"Mqtt-Payload-Format: 2", "Mqtt-Message-Expiry: -1", "Mqtt-Message-Expiry: 4294967296", "Mqtt-Message-Expiry:",
		"Mqtt-Content-Type: %00", "Mqtt-Response-Topic: a/#", "Mqtt-Response-Topic: %", "Mqtt-Correlation-Data: " + long, "Mqtt-User-%FF: a",
	}
	if got := ReadHeader(block(bad...)); got != nil {
		t.Errorf("got %.40v", got)
	}
	mixed := block(append(bad, "Mqtt-Message-Expiry:7 ", "Mqtt-Message-Expiry: 8", "Trace: a%20b", "Mqtt-User-load: 5% %c2%b0", "Nats:")...)
	want := &packet.Properties{MessageExpiry: new(uint32(7)), User: users("Trace", "a%20b", "load", "5% °", "Nats", "")}
	if got := ReadHeader(mixed); !reflect.DeepEqual(got, want) {
		t.Errorf("got %.40v", got)
	}
}

func TestQoS(t *testing.T) {
	const none = -1
	for lines, want := range map[string]int{
		"Nmqtt-Pub:0": 0, "Nmqtt-Pub: 1": 1, "A: b\r\nNmqtt-Pub:2": 2, "A: b\r\nNmqtt-Pub: 2": 2,
		"Nmqtt-Pub:3": none, "Nmqtt-Pub:11": none, "Nmqtt-Pub:": none, "A: Nmqtt-Pub:1": none, "": none,
	} {
		if qos, fromDevice := QoS(block(lines)); fromDevice != (want != none) || int(qos) != max(want, 0) {
			t.Errorf("%q: got %d, %v; want %d", lines, qos, fromDevice, want)
		}
	}
}

func TestAllocations(t *testing.T) {
	plain := block("Nmqtt-Pub:1", "Nats-Msg-Id: 1", "Mqtt-Message-Expiry: soon")
	p := &packet.Properties{MessageExpiry: new(uint32(600)), User: users("a-b", "°C")}
	buffer := make([]byte, 0, 1000)
	topic := strings.Repeat("living room/", 20)
	for name, test := range map[string]struct {
		run  func()
		want float64
	}{
		"Subject of one level": {func() { _, _ = Subject("plain") }, 0},
		"Subject":              {func() { _, _ = Subject(topic) }, 1},
		"AppendTopic":          {func() { AppendTopic(buffer, "a.living+20room.in.a.house.with.a.long.name") }, 0},
		"AppendHeader":         {func() { AppendHeader(buffer, 1, p) }, 0},
		"ReadHeader":           {func() { ReadHeader(plain) }, 0},
		"QoS":                  {func() { QoS(plain) }, 0},
		"MessageExpiry":        {func() { MessageExpiry(plain) }, 0},
	} {
		if got := testing.AllocsPerRun(10, test.run); got != test.want {
			t.Errorf("%s allocates %v times, want %v", name, got, test.want)
		}
	}
}

func FuzzAppendHeader(f *testing.F) {
	f.Add("Nats-Msg-Id", "x\r\nHoldfast-Ack: y\r\n\r\n", []byte("\xffNmqtt-Pub:2 "))
	f.Add("", "", []byte{})
	f.Add("Mqtt-User-%", " %41 ", []byte("%"))
	f.Fuzz(func(t *testing.T, name, value string, data []byte) {
		p := &packet.Properties{ContentType: &value, CorrelationData: append([]byte{}, data...), User: users(name, value, value, name)}
		fields := 5
		if packet.IsTopicName([]byte(name)) {
			p.ResponseTopic = name
			fields++
		}
		header := AppendHeader(nil, 1, p)

		lower := strings.ToLower(string(header))
		hasReserved := strings.Contains(lower, "nats-") || strings.Contains(lower, "holdfast-")
		if hasReserved || strings.Count(lower, "nmqtt-") != 1 || strings.Count(lower, "mqtt-") != fields {
			t.Fatalf("the text of a client looks like a reserved header in %q", header)
		}
		parsed, err := nats.DecodeHeadersMsg(header)
		if err != nil || bytes.Count(header, []byte("\n")) != fields+2 {
			t.Fatalf("%q does not have %d fields: %v", header, fields, err)
		}
		for s := natsheader.Scan(header); s.Next(); {
			if !natsheader.IsToken(s.Name()) || parsed.Get(string(s.Name())) != string(natsheader.Value(header, string(s.Name()))) {
				t.Fatalf("nats.go reads %q as %q", header, parsed)
			}
		}

		isValid := packet.IsString([]byte(name)) && packet.IsString([]byte(value)) && len(data) <= packet.MaxStringBytes
		if got := ReadHeader(header); isValid && !reflect.DeepEqual(got, p) {
			t.Fatalf("%q became %+v", header, got)
		}
	})
}

// FuzzReadHeader checks that a device can decode the properties of any NATS message.
func FuzzReadHeader(f *testing.F) {
	f.Add(block("Nmqtt-Pub:1", "Mqtt-Message-Expiry: 5", "Mqtt-Response-Topic: a%20b", "Mqtt-User-%: %", "Trace: 1"))
	f.Fuzz(func(t *testing.T, header []byte) {
		p := ReadHeader(header)
		var received packet.Packet
		raw := packet.Append(nil, packet.V5, &packet.Packet{Type: packet.Publish, Topic: "a", Properties: p})
		if err := packet.Decode(packet.V5, raw, &received); err != nil || !reflect.DeepEqual(received.Properties, p) {
			t.Fatalf("%+v arrives as %+v, %v", p, received.Properties, err)
		}
		seconds, ok := MessageExpiry(header)
		if ok != (p != nil && p.MessageExpiry != nil) || ok && seconds != *p.MessageExpiry {
			t.Fatalf("MessageExpiry gives %d, %v, and ReadHeader %+v", seconds, ok, p)
		}
		if qos, _ := QoS(header); qos > 2 {
			t.Fatalf("got QoS %d", qos)
		}
	})
}
