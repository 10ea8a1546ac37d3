package config

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/sites/sitelink"
)

// SubjectsPlaceholder stands for the value of mqttlog.FeedKey in advice.
const SubjectsPlaceholder = "SUBJECTS"

// NoteMirrorsWithoutDevices is for further checks, if the node serves MQTT. It notes each stream that the site receives from
// its hub, and whose messages reach no MQTT client. An empty list of subjects says that this is intended.
func (c *Config) NoteMirrorsWithoutDevices() {
	for _, d := range c.definitions {
		var stream server.StreamConfig
		if c.Hub == nil || d.Consumer != "" || sitelink.IsBucket(d.Stream) || json.Unmarshal([]byte(d.Config), &stream) != nil {
			continue
		}
		_, isReceived := sitelink.CopyOfSource(stream.Mirror)
		_, hasKey := stream.Metadata[mqttlog.FeedKey]
		if !isReceived || hasKey {
			continue
		}
		table := "its table"
		if strings.HasPrefix(d.Path, "hub.") {
			table = fmt.Sprintf("a [[stream]] of the site with name = %q and the limits of this line", d.Stream)
		}
		c.source.note(d.Path, `MQTT clients get no messages of the received stream %q; add metadata = { %q = %q } to %s, `+
			`with subjects such as "commands.>", or with "" if they need none`, d.Stream, mqttlog.FeedKey, SubjectsPlaceholder, table)
	}
}
