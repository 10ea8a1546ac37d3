package node

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/feature"
	"holdfast/internal/host"
	"holdfast/internal/host/mounts"
	"holdfast/node/config"
	"holdfast/node/serving/frontend"
	"holdfast/node/status/collect/statusbuilder"
	"holdfast/node/status/collect/workmeter"
	"holdfast/node/status/events"
	"holdfast/node/status/journal"
)

// eventsFile is among the names that package wal accepts in a store's directory.
const eventsFile = "events"

func (n *Node) newJournal() *journal.Journal {
	after := cmp.Or(n.config.FindingsAfter, statusbuilder.DefaultFindingsAfter)
	return journal.New(journal.Options{
		Member: n.config.Name, Status: n.board.Status, Logger: n.logger,
		FindingsAfter: after, WarningsAfter: after,
		Clock: func() journal.Reading {
			return journal.Reading{BootID: host.BootID(), Up: host.SinceBoot(), Date: time.Now(), IsVirtual: host.IsVirtual()}
		},
	})
}

// journalPlaces returns the places for the file of events, the best first. It asks the disks.
func (n *Node) journalPlaces() (places []journal.Place) {
	cfg := n.config
	if !cfg.StoreInMemory() {
		places = append(places, journal.Place{Path: filepath.Join(cfg.Store, eventsFile), IsInStore: true})
	}
	record := cfg.RecordFile()
	if record == "" {
		return places
	}
	dir := filepath.Dir(record)
	beside := journal.Place{Path: record + "." + eventsFile, IsVolatile: mounts.IsInMemory(dir) || (mounts.MayRevert(dir) && !cfg.OverlayLasts)}
	if beside.IsVolatile { // it still outlasts a crash
		return append(places, beside)
	}
	return append([]journal.Place{beside}, places...)
}

// noteRestore runs before the loop. The log of a restored store ends with its founding until the member has served.
func (n *Node) noteRestore() {
	if all := n.member.Local().Foundings; len(all) > 0 {
		if last := all[len(all)-1]; last.Voter.IsBackup() && last.Index == n.member.Store().Last() {
			n.journal.Add(events.Restore, "has a store that was restored from a backup")
		}
	}
}

// recordReload names keys and users, and never a value. The users have an event of their own, which the HTTP API hides.
func (n *Node) recordReload(before, after *config.Config) {
	text := "reloaded its configuration"
	if keys := before.ChangedKeys(after); len(keys) > 0 {
		slices.Sort(keys)
		text += "; changed keys: " + strings.Join(keys, ", ")
	}
	n.journal.AddAbout(events.Reloaded, "", text, text)
	if changes := describeUserChanges(before.Users, after.Users); changes != "" {
		n.journal.AddAbout(events.Users, "", changes, "reloaded its users: "+changes)
	}
}

// describeUserChanges returns "" if both lists have the same users.
func describeUserChanges(before, after []config.User) string {
	unmatched := map[string]config.User{}
	for _, u := range before {
		unmatched[u.Name] = u
	}
	names := map[string][]string{}
	for _, u := range after {
		switch former, existed := unmatched[u.Name]; {
		case !existed:
			names["added"] = append(names["added"], u.Name)
		case !reflect.DeepEqual(former, u):
			names["changed"] = append(names["changed"], u.Name)
		}
		delete(unmatched, u.Name)
	}
	names["removed"] = slices.Sorted(maps.Keys(unmatched))
	var parts []string
	for _, verb := range []string{"added", "changed", "removed"} {
		if len(names[verb]) > 0 {
			parts = append(parts, verb+" "+quoteSome(names[verb]))
		}
	}
	return strings.Join(parts, "; ")
}

// quoteSome lists the first names, and counts the others.
func quoteSome(names []string) string {
	const most = 5
	var quoted []string
	for _, name := range names[:min(len(names), most)] {
		quoted = append(quoted, strconv.Quote(name))
	}
	text := strings.Join(quoted, ", ")
	if len(names) > most {
		text += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return text
}

// recordingMeter is the member's meter, which also turns deletions and purges into events.
type recordingMeter struct {
	*workmeter.Meter
	journal *journal.Journal
}

// RecordRemoval leaves the consumer out of the event's subject, so that a program whose consumers come and go gets one line.
func (m recordingMeter) RecordRemoval(r frontend.Removal) {
	stream := fmt.Sprintf("stream %q of account %s", r.Stream, r.Account)
	var kind, text string
	switch r.Kind {
	case frontend.StreamDeleted:
		kind, text = events.StreamDeleted, "deleted "+stream
	case frontend.StreamPurged:
		kind, text = events.StreamPurged, "purged all messages of "+stream
	case frontend.StreamPartlyPurged:
		kind, text = events.StreamPurged, "purged messages of "+stream
	case frontend.ConsumerDeleted:
		kind, text = events.ConsumerDeleted, fmt.Sprintf("deleted a durable consumer of %s, %q,", stream, r.Consumer)
	}
	requester := "a client"
	if r.User != "" {
		requester = fmt.Sprintf("user %q", r.User)
	}
	m.journal.AddAbout(kind, r.Account, fmt.Sprintf("%d %q %q", r.Kind, r.Stream, r.User), text+" at the request of "+requester)
}

// followStoreLevel runs on the loop. Until a store is raised, its member can go back to release 1.0, which would not heal
// in a directory with a file that it does not know.
func (n *Node) followStoreLevel() {
	if n.member.Store().Level() >= feature.EventsFile {
		n.journal.AllowStore()
	}
}

// closeJournal runs once the store is closed.
func (n *Node) closeJournal() {
	switch {
	case n.err != nil:
		n.journal.Close(events.StopAfterError)
	case n.archives.orderly:
		n.journal.Close(events.Stop)
	default: // Kill stands for a crash
		n.journal.Close("")
	}
}
