package simulation

import (
	"fmt"
	"slices"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/test/servers/farbroker"
)

// A setting is a value that the cloud retains once, and that the site removes when it has got it. No queue has it, so only the
// subscription of a new line brings it. Each later line fetches it again, but the site may store it again only in a new
// session, after a cut during a fetch, or after a drain that has timed out.

// hasSettings leaves some seeds to a bridge that does not fetch.
func (c *cloud) hasSettings() bool { return c.world.options.Seed%3 != 0 }

func settingTopic(number int) string { return fmt.Sprint("setting/", number) }

func (c *cloud) addSetting() {
	c.broker.HangUp()
	c.broker.Values[cloudPrefix+settingTopic(len(c.settings))] = "x"
	c.settings = append(c.settings, 0)
}

func (c *cloud) doubtPending() {
	for _, p := range c.broker.Pending {
		c.doubtful[p.Topic]++
	}
}

func (c *cloud) followLogin(*packet.Login) farbroker.Verdict {
	c.doubtPending()
	return farbroker.Verdict{}
}

// followFetch follows a SUBSCRIBE. Now and then it cuts the line, and gives the newest retained command again.
func (c *cloud) followFetch(l *cloudLine) {
	w := c.world
	if mayHaveTimedOut := w.now-l.dialedAt >= second; mayHaveTimedOut || l.lacksFilter || l.isNew {
		c.doubtPending()
	}
	if w.clients.quiet || !w.chance(0.1) {
		return
	}
	c.broker.HangUp()
	for _, topic := range slices.Backward(c.commands) {
		if c.broker.Values[cloudPrefix+topic] != "" {
			c.repeated[topic]++
			c.command(topic, true)
			w.checks.saw("cloud gave a command again after a cut during a fetch")
			return
		}
	}
}

// followSettings reports whether the site has had all that the cloud retains.
func (c *cloud) followSettings(state *machine.Machine) (hasAll bool) {
	hasAll = true
	for number, last := range c.settings {
		topic := settingTopic(number)
		seq := state.Account("").MQTT().RetainedOf(fmt.Sprint("setting.", number))
		switch {
		case seq == 0:
			hasAll = hasAll && (last != 0 || c.broker.Values[cloudPrefix+topic] == "")
		case last == 0:
			c.settings[number] = seq
		case seq < last: // a new leader has not applied it yet
		case seq > last && c.doubtful[cloudPrefix+topic] > 0:
			c.doubtful[cloudPrefix+topic]--
			c.settings[number] = seq
		case seq > last:
			c.world.fail("the site has stored the cloud's %s again", topic)
		case c.gauge.isConnected():
			c.gauge.publish(topic, "", 0, true)
			c.world.checks.saw("site removed the cloud's setting")
		}
	}
	return hasAll
}
