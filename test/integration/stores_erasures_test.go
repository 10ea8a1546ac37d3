package integration

import (
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// hasErasures reports whether a kept store has the record of an erased message.
func hasErasures(name string) bool { return strings.Contains(name, "erasures") }

func fillErasures(c *client) {
	s, err := c.js.CreateStream(c.ctx, jetstream.StreamConfig{Name: "ERASED", Subjects: []string{"erased"}})
	must(c.t, err)
	for _, payload := range []string{"before", "secret", "after"} {
		c.mustPublish("erased", payload)
	}
	must(c.t, s.SecureDeleteMsg(c.ctx, 2))
}

func verifyErasures(c *client) {
	s, err := c.js.Stream(c.ctx, "ERASED")
	must(c.t, err)
	if got := c.readAll(s); len(got) != 2 || got[1] != "before" || got[3] != "after" {
		c.t.Errorf("the stream with an erased message has %v", got)
	}
}
