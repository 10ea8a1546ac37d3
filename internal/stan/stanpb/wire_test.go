package stanpb

import (
	"bytes"
	"fmt"
	"math/rand"
	"reflect"
	"testing"
	"testing/quick"

	"github.com/nats-io/stan.go/pb"
	"google.golang.org/protobuf/encoding/protowire"
)

type generated interface {
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
}

type pair struct {
	ours   Message
	theirs generated
}

// pairs returns an empty message of each kind, and the same of stan.go.
func pairs() []pair {
	return []pair{
		{&PubMsg{}, &pb.PubMsg{}},
		{&PubAck{}, &pb.PubAck{}},
		{&MsgProto{}, &pb.MsgProto{}},
		{&Ack{}, &pb.Ack{}},
		{&ConnectRequest{}, &pb.ConnectRequest{}},
		{&ConnectResponse{}, &pb.ConnectResponse{}},
		{&Ping{}, &pb.Ping{}},
		{&PingResponse{}, &pb.PingResponse{}},
		{&SubscriptionRequest{}, &pb.SubscriptionRequest{}},
		{&SubscriptionResponse{}, &pb.SubscriptionResponse{}},
		{&UnsubscribeRequest{}, &pb.UnsubscribeRequest{}},
		{&CloseRequest{}, &pb.CloseRequest{}},
		{&CloseResponse{}, &pb.CloseResponse{}},
	}
}

// expectEqual compares the fields by their names, and then the encodings.
func (p pair) expectEqual(t *testing.T) {
	t.Helper()
	ours, theirs := reflect.ValueOf(p.ours).Elem(), reflect.ValueOf(p.theirs).Elem()
	for i := range theirs.NumField() {
		name := theirs.Type().Field(i).Name
		got := ours.FieldByName(name)
		if want := theirs.Field(i).Convert(got.Type()); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%T.%s is %v, and stan.go has %v", p.ours, name, got, want)
		}
	}
	if want, err := p.theirs.Marshal(); err != nil || !bytes.Equal(Marshal(p.ours), want) {
		t.Errorf("%T is encoded as %x, and by stan.go as %x, %v", p.ours, Marshal(p.ours), want, err)
	}
}

// randomEncoding returns a message with random fields, as stan.go encodes it.
func (p pair) randomEncoding(t testing.TB, random *rand.Rand) []byte {
	value, ok := quick.Value(reflect.TypeOf(p.theirs).Elem(), random)
	if !ok {
		t.Fatalf("no random %T", p.theirs)
	}
	data, err := value.Addr().Interface().(generated).Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestEveryFieldIsAsInStanGo(t *testing.T) {
	random := rand.New(rand.NewSource(1))
	for range 50 {
		for _, p := range pairs() {
			p.expectEqual(t)
			data := p.randomEncoding(t, random)
			if err, theirErr := Unmarshal(data, p.ours), p.theirs.Unmarshal(data); err != nil || theirErr != nil {
				t.Fatalf("%T: %v; stan.go: %v", p.ours, err, theirErr)
			}
			clear(data)
			p.expectEqual(t)
		}
	}
	for name, value := range map[string]int32{
		"NewOnly": StartNewOnly, "LastReceived": StartLastReceived, "TimeDeltaStart": StartTimeDelta, "SequenceStart": StartSequence, "First": StartFirst,
	} {
		if want := pb.StartPosition_value[name]; value != want {
			t.Errorf("%s is %d, and in stan.go %d", name, value, want)
		}
	}
}

func TestADeliveryIsEncodedWithoutAllocating(t *testing.T) {
	buffer := make([]byte, 0, 64)
	if count := testing.AllocsPerRun(10, func() {
		m := MsgProto{Sequence: 7, Subject: "channel", Data: buffer[:0], Timestamp: 1}
		buffer = m.Append(buffer[:0])
	}); count > 0 {
		t.Errorf("%v allocations", count)
	}
}

// FuzzUnmarshal compares with stan.go. That code also accepts some bytes that are no protocol buffer,
// such as a number of more than 64 bits. Unmarshal refuses them.
func FuzzUnmarshal(f *testing.F) {
	random := rand.New(rand.NewSource(1))
	for _, p := range pairs() {
		data := p.randomEncoding(f, random)
		f.Add(data)
		f.Add(data[:len(data)/2])
	}
	f.Add([]byte("\x7b\x08\x01\x7c\x7d1234\x0a\x01x")) // a group and a fixed32 that nobody knows
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, p := range pairs() {
			switch err, theirErr := Unmarshal(data, p.ours), p.theirs.Unmarshal(data); {
			case err == nil && theirErr == nil:
				p.expectEqual(t)
			case err == nil, theirErr == nil && wellFormed(data):
				t.Errorf("%T: %v; stan.go: %v", p.ours, err, theirErr)
			}
		}
	})
}

func wellFormed(data []byte) bool {
	for len(data) > 0 {
		_, _, size := protowire.ConsumeField(data)
		if size < 0 {
			return false
		}
		data = data[size:]
	}
	return true
}
