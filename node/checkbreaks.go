package node

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/topictree"
	"holdfast/internal/sites/sitelink"
	"holdfast/mesh/transport"
	"holdfast/node/config"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/machine"
	"holdfast/node/status/monitorclient"
	"holdfast/node/status/nodestatus"
	"holdfast/protocol"
	"holdfast/wal"
)

// UpgradeNotes names the breaks of the changelog that the files and the sessions show, each with its step. None stops the upgrade.
// The result is empty unless the node runs an older release, or is stopped with a store that such a release can have written.
// The monitor is the node's HOST:PORT, or "" if the caller knows none. It is for the program's own commands.
func UpgradeNotes(monitor string, cfg *config.Config) (notes []string) {
	var state *machine.Machine
	if monitor == "" {
		if level, hasData := wal.StoreLevel(cfg.Store); !hasData || level >= protocol.MaxLevel {
			return nil
		}
		var err error
		state, err = storedState(cfg) // CheckStore notes any other error
		if errors.Is(err, wal.ErrLocked) {
			found, _ := cfg.RunningMonitor()
			monitor = cmp.Or(found, cfg.Monitor.Listen)
		}
	}
	var sessions []nodestatus.Session
	switch {
	case monitor == "":
		sessions = storedSessions(state)
		for _, harm := range natsembed.DenialHarms(cfg) { // UpgradeHarms has them while the node runs
			notes = append(notes, harm.Line())
		}
	case monitorclient.RunsOlderRelease(monitor):
		sessions, _ = monitorclient.FetchSessions(monitor) // the last note admits that the list is incomplete
	default:
		return nil
	}
	notes = append(notes, visibleBreaks(cfg, sessions)...)
	return append(notes, `the check cannot see every break; read the list "Breaks in 2.0" in CHANGELOG.md`)
}

// visibleBreaks follows the order of the changelog. A new release begins with an empty table.
func visibleBreaks(cfg *config.Config, sessions []nodestatus.Session) (notes []string) {
	traits := natsembed.TraitsOf(cfg)
	refusedIDs, bridges := refusedClientIDs(sessions), bridgesWithCoveredFilter(cfg)
	closed := consumersClosedToReaders(cfg)
	reserved := slices.DeleteFunc(slices.Clone(closed), func(consumer string) bool { return !strings.HasPrefix(consumer, "*/") })
	collects := slices.ContainsFunc(cfg.Sites, func(s config.Site) bool { return len(s.Collect) > 0 })
	mirrorsBucket := cfg.Hub != nil && slices.ContainsFunc(cfg.Hub.Mirrors, func(m config.Mirror) bool { return sitelink.IsBucket(m.Stream) })
	for _, b := range []struct {
		applies bool
		note    string
	}{
		{traits.HasExternalUsers, "a user of a JWT or of auth_callout that has any publish permission loses `holdfast migrate`, tunnels and the other " +
			"requests of Holdfast itself; if it needs them, add their subjects to its allow (see docs/operate/security.md)"},
		{len(traits.NarrowedUsers) > 0, "a `pattern deny` now also applies for each part of a name before a slash, which takes topics from the users " +
			firstFew(traits.NarrowedUsers) + "; if a user needs them, grant them with `topic` lines below its `user` line"},
		{cfg.Stan != nil && len(cfg.Stan.Channels) == 0 && !cfg.Stan.PrivateChannels, "a new channel of NATS Streaming no longer uses a stream of your own; " +
			`if programs open such channels, add an empty table such as [stan.channels."orders.>"]`},
		{len(refusedIDs) > 0, "a client ID with " + mqttlog.UserMark + " is now refused; let the devices of the sessions " + firstFew(refusedIDs) +
			" take their queued messages, and then rename them"},
		{len(closed) > 0, "a reader that names another user's consumer now gets error 403 instead of a permissions violation; let your programs expect that error"},
		{traits.HasLeafLinks && slices.ContainsFunc(cfg.Users, takesPushedJobs), "read and consume no longer cover every ack across a leaf link; " +
			"if a user gets jobs pushed from a linked cluster, add $JS.ACK.STREAM.CONSUMER.> and $JS.ACK.*.*.STREAM.CONSUMER.> to its publish"},
		{len(reserved) > 0, "with " + firstFew(reserved) + " in a user's consume, other readers can no longer create or use a consumer of that name; " +
			"give their consumers another name"},
		{!transport.Loopback(cfg.Monitor.Listen), "other machines no longer get names, addresses and texts from monitor.listen, and exporters get fewer labels; " +
			"run the scripts that need the texts here with sudo, and change the queries that use those labels"},
		{traits.ServesMQTT && !cfg.SetsRetired("mqtt.copy_per_identifier"), "overlapping MQTT subscriptions now get one copy for each subscription identifier; " +
			"a client that wants a single copy needs one identifier for them, or none"},
		{len(cfg.RateLimits) > 0, "a client with a [[rate_limit]] may now save up ten seconds of its rate, instead of one; lower the rate if such a burst is too much"},
		{len(bridges) > 0, "the bridges " + firstFew(bridges) + " no longer subscribe to an incoming filter that another one covers; " +
			"if you need retained values from AWS IoT, list those topics instead of the wildcard"},
		{collects, "a collected message no longer has the header Holdfast-Site-Nmqtt-Pub; a program that needs the QoS must subscribe with MQTT"},
		{collects, "the warning `source` now leaves out a silent site; alert on `silent_site` too"},
		{cfg.BackupRecipientsFile != "", "with backup_recipients_file, the node now refuses an unencrypted backup; add --plain to a script that needs one"},
		{mirrorsBucket, "once you finalize, the buckets and object stores of [hub] go back with a restored hub; if they hold the only copy of a value, save it first"},
		{traits.WillScopeAcks, "once you finalize, acks name the JetStream domain; first update the clients that expect nine tokens in an ack's subject, " +
			"and the rules for $JS.ACK and $JS.FC that this node cannot see (see docs/operate/leafnodes.md)"},
	} {
		if b.applies {
			notes = append(notes, b.note)
		}
	}
	return notes
}

// takesPushedJobs reports whether a user may have acks that only its rights to read or to consume allow.
func takesPushedJobs(u config.User) bool {
	return len(u.Subscribe) > 0 && len(u.Consume)+len(u.Read) > 0
}

// firstFew keeps a note short at a site with thousands of names.
func firstFew(names []string) string {
	const shown = 5
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > shown {
		return fmt.Sprintf("%q and %d more", names[:shown], len(names)-shown)
	}
	return fmt.Sprintf("%q", names)
}

// storedSessions fills in only the client IDs and the users. The state may be nil.
func storedSessions(state *machine.Machine) (sessions []nodestatus.Session) {
	if state == nil {
		return nil
	}
	for _, registry := range state.MQTTRegistries() {
		for s := range registry.EachSession() {
			sessions = append(sessions, nodestatus.Session{ClientID: s.ClientID, User: s.User})
		}
	}
	return sessions
}

// refusedClientIDs leaves out the separate session of a user, which this release may have made before the cluster is finalized.
func refusedClientIDs(sessions []nodestatus.Session) (ids []string) {
	for _, s := range sessions {
		if mqttlog.IsSeparate(s.ClientID) && !strings.HasSuffix(s.ClientID, mqttlog.UserMark+s.User) {
			ids = append(ids, s.ClientID)
		}
	}
	return ids
}

// consumersClosedToReaders returns the declared or granted consumers that some reader may not use, each as STREAM/CONSUMER.
func consumersClosedToReaders(cfg *config.Config) []string {
	named := map[string]bool{}
	for _, d := range cfg.Definitions() {
		named[d.Stream+"/"+d.Consumer] = true
	}
	var readers []config.User
	for _, u := range cfg.Users {
		for _, right := range u.Consume {
			named[right] = true
		}
		if len(u.Read)+len(u.ReadBuckets)+len(u.WriteBuckets) > 0 {
			readers = append(readers, u)
		}
	}
	return slices.DeleteFunc(slices.Collect(maps.Keys(named)), func(consumer string) bool {
		stream, name, _ := strings.Cut(consumer, "/")
		grants := func(right string) bool {
			return slices.Contains([]string{consumer, stream + "/*", "*/" + name, "*/*"}, right)
		}
		lacksIt := func(reader config.User) bool {
			readsStream := stream == "*" || slices.Contains(reader.Read, stream) || slices.Contains(reader.Read, "*")
			return readsStream && !slices.ContainsFunc(reader.Consume, grants)
		}
		return name == "" || name == "*" || !slices.ContainsFunc(readers, lacksIt)
	})
}

func bridgesWithCoveredFilter(cfg *config.Config) (names []string) {
	for _, b := range cfg.Bridges() {
		for _, narrow := range b.In {
			covers := func(wide mqttlog.Route) bool {
				return wide.Pattern != narrow.Pattern && wide.QoS >= narrow.QoS && topictree.Covers(wide.Pattern, narrow.Pattern)
			}
			if slices.ContainsFunc(b.In, covers) {
				names = append(names, b.Name)
			}
		}
	}
	return names
}
