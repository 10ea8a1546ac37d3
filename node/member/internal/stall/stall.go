// Package stall notices a disk that does not finish its writes. A member with such a disk is not
// ready, and as a leader it resigns.
package stall

import (
	"fmt"
	"time"

	"holdfast/node/member/internal/tick"
	"holdfast/replication"
)

// stallTicks is how long a write may take before the disk counts as stalled.
const stallTicks = uint64(2 * time.Second / tick.Interval)

// Replica is the part of replica.Replica that a Detector uses.
type Replica interface {
	Raft() (status replication.Status, holding bool)
	Durable() bool
}

// Config is what a Detector needs.
type Config struct {
	Ticks   *tick.Counter
	Replica Replica
	Path    func() string // of the store's file
	// Exhausted reports whether the store is using its reserve of free space.
	Exhausted func() bool
	// Lack is wal.Store.Lack.
	Lack func() error
}

// Detector times the writes of one session. Its owner calls Written for every finished write, and
// Check on every tick.
type Detector struct {
	cfg   Config
	moved uint64 // tick at which a write last finished or none was queued
	wrote uint64 // tick at which a write last finished
}

// New returns a Detector for a disk that has no write queued.
func New(cfg Config) *Detector { return &Detector{cfg: cfg} }

// Written records that a write has finished.
func (d *Detector) Written() { d.moved, d.wrote = d.cfg.Ticks.Now(), d.cfg.Ticks.Now() }

// SinceWrite returns the number of ticks since a write last finished.
func (d *Detector) SinceWrite() uint64 { return d.cfg.Ticks.Since(d.wrote) }

// Stalled reports whether a write has waited for too long.
func (d *Detector) Stalled() bool { return d.cfg.Ticks.Since(d.moved) > stallTicks }

// Check describes a stall and its remedy. It returns "" if the disk is not stalled.
func (d *Detector) Check() string {
	if d.cfg.Replica.Durable() {
		d.moved = d.cfg.Ticks.Now()
	}
	if !d.Stalled() {
		return ""
	}
	return d.describe()
}

// Obstruction is like Check, but only for a leader whose majority has stored entries that its own
// disk does not take. A leader acknowledges only entries that it has stored itself, and does not
// begin to serve without them.
func (d *Detector) Obstruction() string {
	if status, _ := d.cfg.Replica.Raft(); !d.Stalled() || status.Role != replication.Leader || status.Durable >= status.Release {
		return ""
	}
	return d.describe()
}

func (d *Detector) describe() string {
	seconds := d.cfg.Ticks.Since(d.moved) / tick.PerSecond
	if err := d.cfg.Lack(); err != nil {
		return fmt.Sprintf("a write has waited %d s, because the store cannot open a file: %v", seconds, err)
	}
	status, _ := d.cfg.Replica.Raft()
	follows := status.Leader.Name != "" && status.Role != replication.Leader
	return fmt.Sprintf("a write has waited %d s for the disk of %s, which %s",
		seconds, d.cfg.Path(), diagnose(d.cfg.Exhausted(), follows))
}

// diagnose says why a write waits, and what helps. A follower cannot use its reserve for new
// entries, so its disk is full as soon as only the reserve is left.
func diagnose(exhausted, follows bool) string {
	switch {
	case !exhausted:
		return "has free space but is not responding: check the kernel log for disk errors"
	case follows:
		return "is full: free up space, raise store_limit_mb if it is set, or discard quarantined stores (`holdfast status` lists them). Deleting messages does not help on this node. If you cannot free up space and the other members are serving, stop this node, empty its store directory and start it: it then receives a snapshot of the remaining data"
	}
	return "is full: nothing is acknowledged until there is free space; free up space, raise store_limit_mb if it is set, or discard quarantined stores (`holdfast status` lists them)"
}
