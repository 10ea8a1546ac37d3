package streamcheck

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

func TestRingsAreComparedWithTheSmallerBound(t *testing.T) {
	rings := func(sizes ...int64) (streams []Stream) {
		for i, size := range sizes {
			streams = append(streams, Stream{Name: fmt.Sprint("R", i), RingBytes: size})
		}
		return streams
	}
	for _, test := range []struct {
		space   Space
		streams []Stream
		want    string
	}{
		{Space{Limit: 256 << 20}, rings(156<<20, 0), ""},
		{Space{}, rings(1 << 50), ""},
		{Space{Limit: 256 << 20, Reachable: 1 << 30}, rings(156<<20 + 1), "only at 157 MiB, but the store's limit of 256 MiB fits 156 MiB"},
		{Space{Limit: 1 << 30, Reachable: 256 << 20}, rings(50<<20, 110<<20), `160 MiB together (the largest is stream "R1" of account $G), but the store's disk space of 256 MiB fits 156 MiB`},
		{Space{Reachable: 1 << 30}, rings(math.MaxInt64, math.MaxInt64), "2 streams"},
	} {
		got := test.space.RingWarning(test.streams)
		if !strings.Contains(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%+v, %v: %q, want %q", test.space, test.streams, got, test.want)
		}
	}
}

func TestOnlyARingThatGrowsIsRefused(t *testing.T) {
	ring := func(mebibytes int64) *server.StreamConfig { return &server.StreamConfig{MaxBytes: mebibytes << 20} }
	refusing := &server.StreamConfig{MaxBytes: 230 << 20, Discard: server.DiscardNew}
	for i, test := range []struct {
		config, old *server.StreamConfig
		refused     bool
	}{
		{ring(156), nil, false}, {ring(157), nil, true}, {refusing, nil, false}, {ring(230), refusing, true},
		{ring(230), ring(230), false}, {ring(200), ring(230), false}, {ring(231), ring(230), true},
	} {
		if err := (Space{Limit: 256 << 20}).CheckRing(test.config, test.old); (err != nil) != test.refused {
			t.Errorf("case %d: %v", i, err)
		}
	}
	if text := server.NewJSStorageResourcesExceededError().Description; strings.Contains(text, "max_bytes") {
		t.Errorf("the server's error has become %q", text)
	}
}

func TestHiddenStreamsNameTheirCommand(t *testing.T) {
	streams := []Stream{{Name: "A"}, {Name: "B"}, {Account: "APP", Name: "A"}, {Account: "a b", Name: "C"}}
	got := HiddenWarnings(streams, []string{"APP"})
	if len(got) != 2 || !strings.Contains(got[0], `2 streams, such as "A", of account $G`) ||
		!strings.Contains(got[0], "`holdfast move --from '$G' --to APP`") || !strings.Contains(got[1], "--from 'a b'") {
		t.Errorf("%q", got)
	}
}
