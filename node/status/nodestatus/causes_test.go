package nodestatus

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/holder"
)

func TestAShortageIsBlamedOnlyOnARealShare(t *testing.T) {
	const mib = 1 << 20
	disk := func(stream, store, others int64) Status {
		largest := holder.Holder{Kind: holder.Messages, Stream: "S", Bytes: stream}
		return Status{Shortage: "full", StoreBytes: store, FullStore: FullStore{largest, others}}
	}
	memory := func(client, all int64) Status {
		largest := holder.Holder{Kind: holder.Filters, Client: "pump", Bytes: client}
		return Status{MemoryShortage: "full", MemoryUsedBytes: 49 * mib, LargestInMemory: holder.Total{Count: 9000, Bytes: all, Largest: largest}}
	}
	for name, c := range map[string]struct {
		status Status
		want   string // "" for no cause
	}{
		"a stream beside the system": {disk(70*mib, 80*mib, 120*mib), `stream "S"`},
		"a tiny stream":              {disk(1270, 10*mib, 190*mib), "other files"},
		"a compressed stream":        {disk(100*mib, 10*mib, 190*mib), "other files"},
		"many small streams":         {disk(mib, 190*mib, 10*mib), ""},
		"another member's disk":      {disk(0, 10*mib, 0), ""},
		"a large client":             {memory(30*mib, 40*mib), `client "pump"`},
		"many small clients":         {memory(74<<10, 40*mib), "the 9000 MQTT filters, with 40"},
		"no large kind":              {memory(74<<10, mib), ""},
	} {
		AddDerived(&c.status, time.Now())
		if got := c.status.Problems[0].LikelyCause.Text; !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: the cause is %q, want %q", name, got, c.want)
		}
	}
}

func TestAStalledCopyNamesItsSite(t *testing.T) {
	sum, _ := SumUpSources([]SourceStatus{{Account: "A", Stream: "ALL", Origin: "READINGS", API: "$JS.north.API", Stalled: "no contact"}})
	const want = `the copy of "READINGS" at "north" into "ALL" in account A is stalled: "no contact"`
	if got := sum.stalledWarning(1).LikelyCause.Text; got != want {
		t.Errorf("the cause is %s, want %s", got, want)
	}
}
