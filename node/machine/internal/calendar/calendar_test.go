package calendar

import (
	"encoding/binary"
	"testing"

	"holdfast/protocol"
)

func (c *Calendar) add(index uint64, from, offset int64) {
	c.Correct(index, 1, &protocol.Reader{Rest: binary.LittleEndian.AppendUint64(binary.AppendUvarint(nil, uint64(from)), uint64(offset))})
}

func TestDatesAndTimestamps(t *testing.T) {
	var c Calendar
	c.add(10, 1000, -200) // the clocks go back
	c.add(20, 2000, 500)  // and forward
	for _, pair := range []struct {
		name            string
		born            uint64
		timestamp, date int64
	}{
		{"no time", 1, 0, 0},
		{"before all corrections", 1, 700, 700},
		{"a date that was shown twice", 1, 1100, 900},
		{"after the last correction", 1, 3000, 3500},
		{"an old date in a stream that was created later", 11, 900, 700},
		{"the same after the last correction", 21, 200, 700},
	} {
		if date, timestamp := c.Date(pair.born, pair.timestamp), c.Timestamp(pair.born, pair.date); date != pair.date || timestamp != pair.timestamp {
			t.Errorf("%s: date %d and timestamp %d, want %d and %d", pair.name, date, timestamp, pair.date, pair.timestamp)
		}
	}
	if got := c.Date(1, 900); got != 900 {
		t.Errorf("a correction has changed an earlier date to %d", got)
	}
	if got := c.Timestamp(1, 2100); got != 2000 {
		t.Errorf("a skipped date has the timestamp %d", got)
	}
}

func TestTheHistoryIsBounded(t *testing.T) {
	var c Calendar
	for i := range int64(MaxCorrections + 5) {
		c.add(uint64(i+1), 10+i, i)
	}
	if _, offset := c.Latest(); len(c.corrections) != MaxCorrections || offset != MaxCorrections+4 {
		t.Errorf("%d corrections, the last with the offset %d", len(c.corrections), offset)
	}
}
