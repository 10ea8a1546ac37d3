package config

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/sites/sitelink"
)

// SubjectsPlaceholder stands for the value of mqttlog.FeedKey in advice.
const SubjectsPlaceholder = "SUBJECTS"

// SubjectsComment begins the line of an invitation with its ReceivedSubjects, as JSON. The line is a comment, because a
// site of release 1.1 refuses a key that it does not know.
const SubjectsComment = "# The subjects that the site receives: "

// ReceivedSubjects has the subjects of each stream that a site mirrors. It lacks the streams whose subjects are unknown.
type ReceivedSubjects map[string][]string

// ReceivedSubjects returns those of the invitation. Release 1.1 wrote none.
func (c *Config) ReceivedSubjects() ReceivedSubjects { return c.source.received }

func subjectsIn(invitation string) ReceivedSubjects {
	for line := range strings.Lines(invitation) {
		var subjects ReceivedSubjects
		list, isFound := strings.CutPrefix(strings.TrimSpace(line), SubjectsComment)
		if isFound && json.Unmarshal([]byte(list), &subjects) == nil {
			return subjects
		}
	}
	return nil
}

// NoteCopiesWithoutDevices is for further checks, if the node serves MQTT. It notes each stream that gets messages from a hub or
// from invited sites, of which some reach no MQTT client. An empty list of subjects says that this is intended. So does a missing
// list at a hub, whose readings are often only for programs.
func (c *Config) NoteCopiesWithoutDevices() {
	if c.Hub == nil && !c.IsHub() {
		return
	}
	for _, d := range c.definitions {
		var stream server.StreamConfig
		if d.Consumer != "" || sitelink.IsBucket(d.Stream) || json.Unmarshal([]byte(d.Config), &stream) != nil {
			continue
		}
		if list, hasKey := stream.Metadata[mqttlog.FeedKey]; hasKey {
			c.noteUnlistedSubjects(d.Path, d.Stream, c.copiedSubjects(d.Account, d.Stream), strings.Fields(list))
			continue
		}
		if _, isReceived := sitelink.CopyOfSource(stream.Mirror); !isReceived {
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

// copiedSubjects returns the known subjects that a stream gets from the hub, or collects from invited sites.
func (c *Config) copiedSubjects(account, stream string) []string {
	subjects := slices.Clone(c.source.received[stream])
	for _, site := range c.Sites {
		for _, collected := range site.Collect {
			if collected.Into == stream && sameAccount(site.Account, account) {
				subjects = append(subjects, collected.Filter...)
			}
		}
	}
	slices.Sort(subjects)
	return slices.Compact(subjects) // many sites may have one filter
}

// noteUnlistedSubjects notes the copied subjects that the list of a stream does not cover.
func (c *Config) noteUnlistedSubjects(path, stream string, copied, listed []string) {
	unlisted := slices.DeleteFunc(copied, func(subject string) bool {
		return slices.ContainsFunc(listed, func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) })
	})
	if len(listed) > 0 && len(unlisted) > 0 {
		c.source.note(path, "MQTT clients get no messages, or only some, that the stream %q receives on %q; add that to %s in its metadata",
			stream, strings.Join(unlisted, " "), mqttlog.FeedKey)
	}
}
