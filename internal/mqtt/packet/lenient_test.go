package packet

import "testing"

func TestLenientDecodingLeavesOutWhatMosquittoOverlooks(t *testing.T) {
	// Each packet is written without its remaining length.
	whole := func(p string) []byte { return append([]byte{p[0], byte(len(p) - 1)}, p[1:]...) }
	const id, topic, refused = "\x00\x01", "\x00\x01t", ""
	const publish, shared = "\x30" + topic, "\x82" + id + "\x00\x00\x0a$share/g/t"
	const connect, will = "\x10\x00\x04MQTT\x05\x04\x00\x00\x00\x00\x01c", topic + "\x00\x00"
	for _, c := range []struct {
		name       string
		version    Version
		sent, want string
	}{
		{"expiry 0", V5, publish + "\x05\x02\x00\x00\x00\x00", publish + "\x00"},
		{"a will with expiry 0", V5, connect + "\x05\x02\x00\x00\x00\x00" + will, connect + "\x00" + will},
		{"an empty response topic", V5, publish + "\x08\x08\x00\x00\x02\x00\x00\x00\x07", publish + "\x05\x02\x00\x00\x00\x07"},
		{"a wild response topic", V5, publish + "\x04\x08\x00\x01#", publish + "\x00"},
		{"a subscription identifier", V5, publish + "\x02\x0b\x01", publish + "\x00"},
		{"payload format 2", V5, publish + "\x02\x01\x02", publish + "\x00"},
		{"No Local on a shared filter", V5, shared + "\x05", shared + "\x01"},
		{"DUP with QoS 0", V311, "\x38" + topic, publish},
		{"a PUBACK with flags and a reason", V311, "\x42" + id + "\x00", "\x40" + id},
		{"a SUBSCRIBE without flags", V31, "\x80" + id + topic + "\x00", "\x82" + id + topic + "\x00"},
		{"an UNSUBSCRIBE without flags", V31, "\xa0" + id + topic, "\xa2" + id + topic},
		{"a PUBREL without flags", V31, "\x60" + id, "\x62" + id},
		{"the same in MQTT 3.1.1", V311, "\x60" + id, refused},
		{"an incomplete response topic", V5, publish + "\x03\x08\x00\x01", refused},
	} {
		var p Packet
		err := DecodeLeniently(c.version, whole(c.sent), &p)
		if (err != nil) != (c.want == refused) {
			t.Errorf("%s: the error is %v", c.name, err)
			continue
		}
		if err == nil && string(Append(nil, c.version, &p)) != string(whole(c.want)) {
			t.Errorf("%s: got %q", c.name, Append(nil, c.version, &p))
		}
	}
}
