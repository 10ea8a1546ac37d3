package httpapi

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/header"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/machine"
)

func TestClaimsFromBelowTheLevelCountOnlyIfTheHubWroteThem(t *testing.T) {
	const claims = "NATS/1.0\r\nHoldfast-Time: 17\r\nHoldfast-Sender: boss\r\n\r\n"
	site := sitelink.Copy{Direction: sitelink.ToHub, Site: "north", Stream: "R"}.Source("north")
	for _, test := range []struct {
		config server.StreamConfig
		want   string
	}{
		{server.StreamConfig{Subjects: []string{"r"}}, "@0"},
		{server.StreamConfig{Sources: []*server.StreamSource{site, {Name: "R"}}}, "@0"},
		{server.StreamConfig{Sources: []*server.StreamSource{site}, Subjects: []string{"r"}}, "@0"},
		{server.StreamConfig{Sources: []*server.StreamSource{site}}, "@17"},
	} {
		test.config.Name = "S"
		config, refusal := machine.NormalizeStream(&test.config, machine.Limits{}, false)
		if refusal != nil {
			t.Fatal(refusal)
		}
		m := machine.New(machine.Options{})
		apply := func(level byte, add func(*machine.Batch)) {
			var batch machine.Batch
			batch.Reset(m.Stamp() + 1)
			batch.Bytes()[0] = level
			add(&batch)
			if err := m.Apply(m.Applied()+1, batch.Bytes(), &machine.Results{}); err != nil {
				t.Fatal(err)
			}
		}
		store := func(b *machine.Batch) { b.Publish(m.Stream("S").Incarnation(), []byte("r"), []byte(claims), nil) }
		expect := func(seq uint64, want string) {
			t.Helper()
			vouched := vouchedClaims(m.Stream("S"))(seq, []byte(claims))
			millis, _ := header.ClaimedTime(vouched)
			if got := fmt.Sprint(header.SenderOf(vouched).User, "@", millis); got != want {
				t.Errorf("message %d at level %d has %s, want %s: %+v", seq, m.Level(), got, want, test.config)
			}
		}
		apply(feature.Senders-1, func(b *machine.Batch) { b.CreateStream(config) })
		apply(feature.Senders-1, store)
		expect(1, test.want)
		apply(feature.Senders, store)
		expect(1, test.want)
		expect(2, "boss@17")
	}
}
