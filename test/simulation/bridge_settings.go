package simulation

import (
	"fmt"

	"holdfast/node/machine"
)

// A setting is a value that the cloud retains once, and that the site removes when it has got it. No queue has it, so only the
// subscription of a new line brings it. Each later line fetches it again, and the site must still store it exactly once.

// hasSettings leaves some seeds to a bridge that does not fetch.
func (c *cloud) hasSettings() bool { return c.world.options.Seed%3 != 0 }

func settingTopic(number int) string { return fmt.Sprint("setting/", number) }

func (c *cloud) addSetting() {
	c.broker.HangUp()
	c.broker.Values[cloudPrefix+settingTopic(len(c.settings))] = "x"
	c.settings = append(c.settings, 0)
}

// followSettings reports whether the site has had all that the cloud retains.
func (c *cloud) followSettings(state *machine.Machine) (hasAll bool) {
	hasAll = true
	for number, first := range c.settings {
		topic := settingTopic(number)
		seq := state.Account("").MQTT().RetainedOf(fmt.Sprint("setting.", number))
		switch {
		case seq == 0:
			hasAll = hasAll && (first != 0 || c.broker.Values[cloudPrefix+topic] == "")
		case first == 0:
			c.settings[number] = seq
		case seq != first:
			c.world.fail("the site has stored the cloud's %s again", topic)
		case c.gauge.isConnected():
			c.gauge.publish(topic, "", 0, true)
			c.world.checks.saw("site removed the cloud's setting")
		}
	}
	return hasAll
}
