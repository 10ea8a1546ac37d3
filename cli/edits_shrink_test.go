package cli

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"
)

func TestAllowShrinkConsentsOnlyToTheEditThatAddsIt(t *testing.T) {
	t.Parallel()
	const stream, key = "[[stream]]\nname = 'S'\nmax_msgs = %d\n", "allow_shrink = true\n"
	e := newEdited(t)
	e.configure(fmt.Sprintf(stream, 100))
	e.start()
	nc := sure(nats.Connect(e.clients))
	defer nc.Close()
	js := sure(nc.JetStream(nats.MaxWait(generous)))
	for range 20 {
		sure(js.Publish("S", nil))
	}
	awaitMessages := func(count int) {
		t.Helper()
		awaitText(t, func() string { return fmt.Sprintf("(%d)", sure(js.StreamInfo("S")).State.Msgs) }, fmt.Sprintf("(%d)", count))
	}
	const loss, usedUp = `the new max_msgs of stream "S" removes messages`, "covers only the earlier edit"
	e.configure(fmt.Sprintf(stream+key, 15))
	e.accepts(loss)
	awaitMessages(15)

	e.configure(fmt.Sprintf(stream+key, 10))
	e.refuses(usedUp, loss)
	awaitMessages(15)
	expect(t, "reload --allow-loss -c "+e.file, 0)
	awaitMessages(10)

	e.configure(fmt.Sprintf(stream+key, 50)) // it removes nothing
	e.accepts()
	e.configure(fmt.Sprintf(stream, 50))
	e.accepts()
	e.configure(fmt.Sprintf(stream+key, 8))
	e.accepts(loss)
	awaitMessages(8)

	e.configure(fmt.Sprintf(stream+key, 5))
	e.refuses(usedUp)
	e.node.Kill()
	expect(t, "check -c "+e.file, exitFailed, loss, "repeat this check with --allow-loss")
	expect(t, "check --allow-loss -c "+e.file, 0, loss, "is valid")
	for _, harmless := range []string{fmt.Sprintf(stream+key, 8), fmt.Sprintf(stream+key, 50), fmt.Sprintf(stream, 5)} {
		e.configure(harmless)
		expect(t, "check -c "+e.file, 0, "is valid")
	}
	e.configure(fmt.Sprintf(stream+key, 5))
	e.start()
	nc = sure(nats.Connect(e.clients))
	defer nc.Close()
	js = sure(nc.JetStream(nats.MaxWait(generous)))
	awaitMessages(5)
}
