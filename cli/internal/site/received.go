package site

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
)

// MQTT clients get the messages of a mirror only on the subjects that its metadata lists. The hub knows those subjects,
// and the invitation takes them to `init`, which declares the mirror.

func subjectsComment(r config.ReceivedSubjects) string {
	if len(r) == 0 {
		return ""
	}
	return config.SubjectsComment + plainJSON(r) + "\n"
}

// subjectsOf returns those of a site's table. hub is nil if it runs nats-server, so that only the filters are known.
func subjectsOf(site *config.Site, hub *config.Config) config.ReceivedSubjects {
	all := config.ReceivedSubjects{}
	for _, c := range site.Copies() {
		if c.Direction != sitelink.ToSite || sitelink.IsBucket(c.Stream) {
			continue
		}
		subjects := c.Filter
		if !suitDevices(subjects) && hub != nil {
			subjects = hub.StoredSubjects(site.Account, c.Stream)
		}
		if suitDevices(subjects) {
			all[c.Stream] = subjects
		}
	}
	return all
}

// suitDevices is false for ">", because the mirror would replace the live messages of every leaf link. It is also false
// for the characters that the metadata takes for a mistake.
func suitDevices(subjects []string) bool {
	isUnsuited := func(subject string) bool { return subject == ">" || strings.ContainsAny(subject, "#+,") }
	return len(subjects) > 0 && !slices.ContainsFunc(subjects, isUnsuited)
}

// deviceMirrors returns the mirrors whose messages are meant for the MQTT clients of a new site.
func (l *Layout) deviceMirrors() []config.Mirror {
	if l.hub == nil || !l.MQTT {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(l.hub.Mirrors), func(m config.Mirror) bool { return sitelink.IsBucket(m.Stream) })
}

// mirrorTables declares the mirrors for devices. A table is only a comment while its subjects are unknown.
func (l *Layout) mirrorTables() (text string) {
	for _, mirror := range l.deviceMirrors() {
		text += "\n# This stream mirrors the hub's. MQTT clients get its messages on the subjects in the metadata.\n"
		if subjects := l.hub.received[mirror.Stream]; len(subjects) > 0 {
			text += mirrorTable(mirror, strings.Join(subjects, " "))
			continue
		}
		for line := range strings.Lines(mirrorTable(mirror, config.SubjectsPlaceholder)) {
			text += "#" + line
		}
	}
	return text
}

// mirrorTable repeats the invitation's limits, because those of a declared stream replace them.
func mirrorTable(mirror config.Mirror, subjects string) string {
	name := mirror.Stream
	mirror.Stream = "" // the other keys are the same in both tables
	limits := strings.TrimPrefix(tableOf(mirror), "\n")
	return fmt.Sprintf("[[stream]]\nname = %s\n%smetadata = { %q = %s }\n", plainJSON(name), limits, mqttlog.FeedKey, plainJSON(subjects))
}

// DeviceNotes says what to add for each received stream whose messages would reach no MQTT client.
func (l *Layout) DeviceNotes() (notes []string) {
	for _, mirror := range l.deviceMirrors() {
		if len(l.hub.received[mirror.Stream]) == 0 {
			notes = append(notes, fmt.Sprintf("MQTT clients get no messages of the stream %q yet, because the invitation does not name its subjects; "+
				"add this to %s, with those subjects and spaces between them:\n%s", mirror.Stream, SharedFile, mirrorTable(mirror, config.SubjectsPlaceholder)))
		}
	}
	return notes
}
