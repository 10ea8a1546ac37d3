package database

import (
	_ "embed"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"holdfast/internal/mqtt/packet"
)

// sample is from Mosquitto 2.0.11. To renew it, run TestDevicesGoOnWhereMosquittoHasStopped with -keep-database.
//
//go:embed testdata/mosquitto.db
var sample []byte

// rewritten returns the sample with edited chunks, and the offsets at which they end.
func rewritten(edit func(kind uint32, body []byte) []byte) (file []byte, ends []int) {
	file = slices.Clone(sample[:headBytes])
	for r := (reader{rest: sample[headBytes:]}); len(r.rest) > 0; {
		kind := r.uint32()
		body := edit(kind, slices.Clone(r.take(int(r.uint32()))))
		file = binary.BigEndian.AppendUint32(file, kind)
		file = append(binary.BigEndian.AppendUint32(file, uint32(len(body))), body...)
		ends = append(ends, len(file))
	}
	return file, ends
}

func parsed(t *testing.T, content []byte) *Database {
	t.Helper()
	db, err := Parse(content)
	if err != nil {
		t.Fatal(err)
	}
	return db
}

func TestTheSampleHasEachKindOfState(t *testing.T) {
	db := parsed(t, sample)
	var got []string
	for _, s := range db.Sessions {
		got = append(got, fmt.Sprintf("%s: %d filters, %d queued, %d held, released %v",
			s.ClientID, len(s.Subscriptions), len(s.Queue), len(s.Held), s.Released))
	}
	want := []string{
		"valve: 2 filters, 2 queued, 0 held, released []",
		"panel: 1 filters, 1 queued, 0 held, released []",
		"pump: 1 filters, 1 queued, 1 held, released [1]",
	}
	if !slices.Equal(got, want) || len(db.Retained) != 2 || !db.IsFinal || db.Sessions[0].User != "plumber" {
		t.Errorf("got %q in %+v", got, db)
	}
}

func TestOtherLayoutsOfASessionMeanTheSame(t *testing.T) {
	for _, layout := range []struct {
		name    string
		version byte
		edit    func(body []byte) []byte
	}{
		{"i386", versionOf20, func(body []byte) []byte { return slices.Delete(body, 20, 24) }},
		{"big-endian", versionOf20, func(body []byte) []byte { slices.Reverse(body[:8]); return body }},
		{"Mosquitto 1.6", versionOf16, func(body []byte) []byte { return slices.Concat(body[:16], body[24:24+body[15]]) }},
	} {
		file, _ := rewritten(func(kind uint32, body []byte) []byte {
			if kind == sessionChunk {
				return layout.edit(body)
			}
			return body
		})
		file[headBytes-1] = layout.version
		want := parsed(t, sample)
		if layout.version == versionOf16 {
			want.HasUsers = false
			for _, s := range want.Sessions {
				s.User = ""
			}
		}
		if !reflect.DeepEqual(parsed(t, file), want) {
			t.Errorf("the layout of %s gives another result", layout.name)
		}
	}
}

func TestAnInvalidResponseTopicIsNoCorruption(t *testing.T) {
	for _, stored := range []string{"\x03\x08\x00\x00", "\x04\x08\x00\x01#"} {
		r := reader{rest: []byte(stored)}
		if p, err := r.properties(packet.DecodeLeniently); err != nil || p.ResponseTopic != "" {
			t.Errorf("%q gives %+v, %v", stored, p, err)
		}
	}
}

func TestACutWithinARecordIsRefused(t *testing.T) {
	_, ends := rewritten(func(_ uint32, body []byte) []byte { return body })
	for size := range len(sample) {
		if _, err := Parse(sample[:size]); err == nil && !slices.Contains(ends, size) {
			t.Errorf("the first %d bytes were accepted", size)
		}
	}
	if _, err := Parse(slices.Concat(sample, make([]byte, 512))); err == nil {
		t.Error("a tail of zeros was accepted")
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample)
	f.Fuzz(func(t *testing.T, content []byte) {
		db, err := Parse(content)
		if err != nil {
			return
		}
		for _, s := range db.Sessions {
			for _, d := range slices.Concat(s.Queue, s.Held) {
				if d.QoS > 2 || d.Message.QoS > 2 || d.Message.Topic == "" {
					t.Fatalf("accepted %+v with %+v", d, d.Message)
				}
			}
		}
	})
}
