package node

import (
	"cmp"
	"fmt"
	"path/filepath"
	"time"

	"holdfast/internal/feature"
	"holdfast/internal/host/mounts"
	"holdfast/node/internal/process/host"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/internal/status/collect/statusbuilder"
	"holdfast/node/internal/status/collect/workmeter"
	"holdfast/node/internal/status/events"
	"holdfast/node/internal/status/journal"
)

// eventsFile is among the names that package wal accepts in a store's directory.
const eventsFile = "events"

func (n *Node) newJournal() *journal.Journal {
	file, overrides := n.config.Origin()
	return journal.New(journal.Options{
		HasNoFile: file == "" && overrides.Mosquitto == "",
		Member:    n.config.Name, Status: n.board.Status, Logger: n.logger,
		FindingsAfter: cmp.Or(n.config.FindingsAfter, statusbuilder.DefaultFindingsAfter),
		Clock: func() journal.Reading {
			return journal.Reading{BootID: host.BootID(), Up: host.SinceBoot(), Date: time.Now()}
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

// followStoreLevel runs on the loop. Release 1.0 would not heal in a directory with a file that it does not know.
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
