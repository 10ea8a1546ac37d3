package sparkplug

import (
	"bytes"
	"testing"
)

func TestOnlyBirthsHaveCertificates(t *testing.T) {
	for topic, want := range map[string]bool{
		"spBv1.0/g/NBIRTH/n": true, "spBv1.0/g/DBIRTH/n/d": true, "spBv1.0//NBIRTH/": true,
		"spBv1.0/g/NBIRTH": false, "spBv1.0/g/DBIRTH/n/d/x": false, "spBv1.0/g/NDEATH/n": false, "spAv1.0/g/NBIRTH/n": false,
		"$sparkplug/certificates/spBv1.0/g/NBIRTH/n": false,
	} {
		certificate := "$sparkplug/certificates/" + topic
		if got, ok := Certificate(topic); ok != want || ok && got != certificate {
			t.Errorf("%q: got %q, %v", topic, got, ok)
		}
		if IsCertificate(certificate) != want {
			t.Errorf("IsCertificate(%q) is not %v", certificate, want)
		}
	}
}

const death = "spBv1.0/g/NDEATH/n"

func TestStampDeath(t *testing.T) {
	const stamped = "\x08\xac\x02" // the field 1 with the value 300
	for _, test := range []struct{ name, topic, payload, want string }{
		{"replaced", death, "\x12\x02\x08\x01\x08\x01\x18\x05", "\x12\x02\x08\x01" + stamped + "\x18\x05"},
		{"device", "spBv1.0/g/DDEATH/n/d", "\x08\x01", "\x08\x01"},
		{"device without a timestamp", "spBv1.0/g/DDEATH/n/d", "\x18\x05", "\x18\x05"},
		{"appended", death, "\x18\x05", "\x18\x05" + stamped},
		{"empty", death, "", stamped},
		{"field of another type", death, "\x0a\x00", "\x0a\x00" + stamped},
		{"only the first", death, "\x08\x01\x08\x02\xff", stamped + "\x08\x02\xff"},
		{"truncated", death, "\x12\x05a", "\x12\x05a"},
		{"group", death, "\x13\x14", "\x13\x14"},
		{"text", death, "offline", "offline"},
		{"birth", "spBv1.0/g/NBIRTH/n", "\x08\x01", "\x08\x01"},
		{"below the certificates", "$sparkplug/certificates/" + death, "\x08\x01", "\x08\x01"},
	} {
		payload := []byte(test.payload)
		if got := StampDeath(test.topic, payload, 300); string(got) != test.want || string(payload) != test.payload {
			t.Errorf("%s: got %x, want %x; the input is now %x", test.name, got, test.want, payload)
		}
	}
}

func FuzzStampDeath(f *testing.F) {
	f.Add([]byte("\x12\x02\x08\x01\x08\x01\x18\x05"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		once := StampDeath(death, payload, 1<<40)
		if twice := StampDeath(death, StampDeath(death, payload, 1), 1<<40); !bytes.Equal(once, twice) {
			t.Fatalf("%x became %x, but %x after an earlier timestamp", payload, once, twice)
		}
	})
}
