package member

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"holdfast/mesh"
	"holdfast/protocol"
	"holdfast/wal"
)

// The operator's commands (rule P7). Each has a plan, which changes nothing and
// says what the command would do and risk.

// ErrNotHere means that this node has no such store, neither in use nor in quarantine.
var ErrNotHere = errors.New("this node has no such store")

// PlanFound says what Found would do and risk.
func (m *Member) PlanFound(without []string) (mesh.Risk, error) {
	return m.session.replica.PlanFound(without)
}

// Found is the operator's `found --without`.
func (m *Member) Found(without []string) error { return m.session.replica.Found(without) }

// PlanDiscard says what Discard would give up.
func (m *Member) PlanDiscard(name string) (mesh.Risk, error) {
	aside, err := m.find(name)
	if err != nil {
		return mesh.Risk{}, err
	}
	if len(aside) == 0 {
		store, err := protocol.ParseStoreID(name)
		if err != nil {
			return mesh.Risk{}, err
		}
		return m.session.replica.PlanDiscard(store)
	}
	var r mesh.Risk
	for i := range aside {
		q := &aside[i]
		r.Lines = append(r.Lines, fmt.Sprintf("%s will be PERMANENTLY REMOVED (%d bytes): store %s, lineage %s, quarantined %s because: %s",
			q.Path, q.Bytes, q.Store, q.Lineage, q.Time.Format(time.RFC3339), q.Reason))
	}
	local := m.session.replica.Local()
	if local.Blank() {
		r.Lines = append(r.Lines, "This node holds NO other data: its current store is blank. Wait until it has rejoined, because the quarantined store may be the only copy of the data.")
	} else {
		r.Lines = append(r.Lines, fmt.Sprintf("This node holds lineage %s up to index %d. Any other data in the file is permanently lost; this command does not compare the two.",
			local.Lineage, local.LastIndex))
	}
	return r, nil
}

// Discard is the operator's `discard`. The store in use can be discarded when an alarm asks for
// that; it then leaves its lineage and is quarantined. A quarantined store is only returned, for
// Remove. The name is a store's ID, or the file name of a quarantined store.
func (m *Member) Discard(name string) (aside []wal.Quarantined, err error) {
	if aside, err = m.find(name); err != nil || len(aside) > 0 {
		return aside, err
	}
	store, err := protocol.ParseStoreID(name)
	if err != nil {
		return nil, err
	}
	return nil, m.session.replica.Discard(store)
}

// Remove deletes the files of stores that Discard returned. That takes a while for a large store,
// so any goroutine may call it, and the loop should not. The loop calls Removed afterwards.
func (m *Member) Remove(aside []wal.Quarantined) error { return m.quarantine.Remove(aside) }

// Removed reports that Remove has returned.
func (m *Member) Removed() { m.quarantine.Refresh() }

// find returns the quarantined stores with this name. It returns none for another node's store, and
// none for the store in use while an alarm asks to discard that.
func (m *Member) find(name string) (found []wal.Quarantined, err error) {
	store, notID := protocol.ParseStoreID(name)
	if notID == nil && store == m.session.identity.Store {
		if _, err := m.session.replica.PlanDiscard(store); err == nil {
			return nil, nil
		}
	}
	all, err := m.options.Dir.Quarantined()
	if err != nil {
		return nil, err
	}
	file := strings.TrimSuffix(name, ".db")
	for _, q := range all {
		if q.Name() == file || notID == nil && q.Store == store {
			found = append(found, q)
		}
	}
	if len(found) == 0 && notID != nil {
		return nil, fmt.Errorf("discard %s: %w: name a store by its 16 hexadecimal digits or, if it is quarantined, by its file; `holdfast status` lists both", name, ErrNotHere)
	}
	return found, nil
}
