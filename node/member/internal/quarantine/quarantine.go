// Package quarantine tracks the stores that a member no longer trusts or uses, and raises an
// alarm for each one that holds acknowledged writes which the cluster has lost.
//
// Only an operator removes a quarantined store, and no number of them keeps a node from healing.
// The limits of the configuration therefore only decide when a warning is logged.
//
// A [Registry] belongs to the process. Its owner calls Refresh after opening or removing a store.
package quarantine

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"holdfast/internal/host/shell"
	"holdfast/node/member/internal/tick"
	"holdfast/wal"
)

// warnTicks is the pause between two warnings about a quarantine that exceeds its limits.
const warnTicks = uint64(10 * time.Minute / tick.Interval)

// Config is what a Registry needs.
type Config struct {
	Member    string
	Dir       *wal.Dir
	Logger    *slog.Logger
	MaxStores int
	MaxBytes  int64
}

// Registry lists the quarantined stores in a member's directory.
type Registry struct {
	cfg Config

	stores       []wal.Quarantined // oldest first
	bytes        int64
	warned       uint64   // tick of the last warning about the limits
	alarms       []string // one for each store that holds lost writes
	lostMessages uint64   // in these stores
}

// New returns a Registry that is empty until Refresh.
func New(cfg Config) *Registry { return &Registry{cfg: cfg} }

// Add quarantines the current store, which must be closed, because it cannot be trusted.
func (r *Registry) Add(reason string) error {
	path, err := r.cfg.Dir.Quarantine(reason)
	if err != nil {
		return fmt.Errorf("quarantine the corrupt store: %w", err)
	}
	var who wal.Quarantined
	if all, err := r.cfg.Dir.Quarantined(); err == nil && len(all) > 0 {
		who = all[len(all)-1]
	}
	r.cfg.Logger.Error("store is corrupt or out of date; quarantined it; rejoining as a new voter",
		"member", r.cfg.Member, "store", who.Store, "lineage", who.Lineage, "reason", reason, "kept_as", path)
	return nil
}

// AddLoss quarantines the current store, which must be closed, because it holds lost writes. The
// store is intact, so nothing is logged until Refresh raises the alarm.
func (r *Registry) AddLoss(loss *Loss) error {
	_, err := r.cfg.Dir.Quarantine(loss.Reason())
	return err
}

// Remove deletes the files of quarantined stores. Any goroutine may call it.
func (r *Registry) Remove(stores []wal.Quarantined) error {
	for i := range stores {
		q := &stores[i]
		if err := r.cfg.Dir.Remove(q); err != nil {
			return err
		}
		r.cfg.Logger.Warn("an operator removed a quarantined store", "file", q.Path, "store", q.Store, "lineage", q.Lineage,
			"bytes", q.Bytes, "set_aside", q.Time.Format(time.RFC3339), "reason", q.Reason)
	}
	return nil
}

// Refresh reads the directory again, and logs each new alarm.
func (r *Registry) Refresh() {
	stores, err := r.cfg.Dir.Quarantined()
	if err != nil {
		r.cfg.Logger.Warn("cannot list the quarantined stores", "error", err)
		return
	}
	logged := r.alarms
	r.stores, r.bytes, r.warned, r.alarms, r.lostMessages = stores, 0, 0, nil, 0
	for i := range stores {
		r.bytes += stores[i].Bytes
		if loss, ok := lossOf(&stores[i]); ok {
			alarm := loss.alarm(r.cfg.Member, &stores[i])
			r.alarms, r.lostMessages = append(r.alarms, alarm), r.lostMessages+loss.messages
			if !slices.Contains(logged, alarm) {
				r.cfg.Logger.Error(alarm, "store", stores[i].Store, "lineage", stores[i].Lineage)
			}
		}
	}
}

// Stores returns the quarantined stores as of the last Refresh, oldest first.
func (r *Registry) Stores() []wal.Quarantined { return r.stores }

// Bytes returns the total size of these stores.
func (r *Registry) Bytes() int64 { return r.bytes }

// Losses returns an alarm for each store that holds lost writes, and the number of lost messages.
func (r *Registry) Losses() (alarms []string, messages uint64) { return r.alarms, r.lostMessages }

// Excess describes a quarantine that exceeds its limits, names the oldest store and says how to
// remove it. It returns "" within the limits.
func (r *Registry) Excess() string {
	if len(r.stores) == 0 || len(r.stores) <= r.cfg.MaxStores && r.bytes <= r.cfg.MaxBytes {
		return ""
	}
	oldest := &r.stores[0]
	return fmt.Sprintf("%d stores with %d bytes are quarantined, above the configured limit of %d stores or %d bytes; the oldest is %s (%d bytes, %s, lineage %s: %s); if you no longer need its data, run `holdfast discard %s` on %s",
		len(r.stores), r.bytes, r.cfg.MaxStores, r.cfg.MaxBytes, oldest.Path, oldest.Bytes,
		oldest.Time.Format(time.DateOnly), oldest.Lineage, oldest.Reason, shell.Quote(oldest.Name()), r.cfg.Member)
}

// Tick logs the excess every warnTicks. Now counts the ticks of the process.
func (r *Registry) Tick(now uint64) {
	if r.warned != 0 && now < r.warned+warnTicks {
		return
	}
	if text := r.Excess(); text != "" {
		r.warned = now
		r.cfg.Logger.Warn(text)
	}
}
