package msgcache

import (
	"bytes"
	"testing"

	"holdfast/node/machine"
	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
)

func TestIdleCacheDropsOnlyWhatTheStoreHas(t *testing.T) {
	log, data := membertest.NewLog(t, machine.Options{}), bytes.Repeat([]byte("x"), releaseBytes)
	c := New(log.Store, &tick.Counter{}, 2*releaseBytes)
	c.Add(2, data)
	for range 2 * releaseSeconds {
		if c.ReleaseIfIdle() {
			t.Fatal("it has dropped an entry that is not durable")
		}
	}
	if log.Append(data); !c.ReleaseIfIdle() || c.ReleaseIfIdle() || c.tail.get(2) != nil {
		t.Error("it has not dropped the entry, or not just once")
	}
	if got, err := c.Read(nil, machine.Location{Index: 2, Size: 3}); string(got) != "xxx" || err != nil {
		t.Errorf("it reads %q, %v", got, err)
	}
}
