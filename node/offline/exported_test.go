package offline

import (
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
)

// The fast decoder takes each message as Inspect writes it. Whatever else it takes, the general decoder reads alike.
func TestBothDecodersReadALineAlike(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 142))
	full := Line{
		Stream: "S", Account: "A", Sequence: 17, Time: new(time.Unix(1e9, 5).UTC()), Subject: "a.{ä},", RawSubject: []byte{0xff},
		Header: []byte("NATS/1.0"), Data: []byte("data to be"), Copied: true, LogTime: 1e18,
	}
	const alphabet = "\"\\{},: \n\r\t\x00\xff-+.e019=aZ"
	for range 30_000 {
		written := full
		for _, field := range reflect.ValueOf(&written).Elem().Fields() {
			if random.IntN(3) == 0 {
				field.SetZero()
			}
		}
		text, _ := json.Marshal(written)
		if got := decodeExported(text); !reflect.DeepEqual(got, &written) {
			t.Fatalf("%s: got %+v", text, got)
		}
		for range 1 + random.IntN(2) {
			at := random.IntN(len(text) - 1)
			text = slices.Replace(text, at, at+random.IntN(3), []byte(alphabet)[random.IntN(len(alphabet)):][:random.IntN(2)]...)
		}
		if got := decodeExported(text); got != nil {
			if want, err := decodeAnyForm(text); !reflect.DeepEqual(got, want) {
				t.Fatalf("%q: got %+v, want %+v, %v", text, got, want, err)
			}
		}
	}
}
