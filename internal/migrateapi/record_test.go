package migrateapi

import (
	"reflect"
	"testing"
)

func FuzzRecords(f *testing.F) {
	f.Add((&Message{Seq: 300, Timestamp: 1 << 60, Subject: []byte("a"), Header: []byte("h"), Payload: []byte("p")}).Append(AppendPrefix(nil, 299, 0)))
	f.Fuzz(func(t *testing.T, body []byte) {
		_, _, records, _ := ReadPrefix(body)
		var m, again Message
		length, err := m.Read(records, 100)
		if err != nil || length == 0 {
			return
		}
		if short, err := again.Read(records[:length-1], 100); short != 0 || err != nil {
			t.Fatalf("an incomplete record has the length %d: %v", short, err)
		}
		encoded := m.Append(nil)
		if length, err := again.Read(encoded, 100); length != len(encoded) || length > m.MaxRecordSize() || !reflect.DeepEqual(m, again) {
			t.Fatalf("%+v is read back as %+v: %v", m, again, err)
		}
	})
}
