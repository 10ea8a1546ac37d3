package mqtt

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/protocol"
)

// The kinds of keys. Each has the serial of its object, and continues in pages. format.go has the values.
const (
	keyRegistry = 35
	keyGroup    = 36
	keySession  = 37
	keyBlock    = 39 // has the serial of its Registry, and its ID as the page
)

// saved is what a checkpoint knows of an object.
type saved struct {
	// serial is the time of the command that has created the object. No other object of its kind has it.
	serial  uint64
	parts   int
	listed  bool // in Accounts.changed
	written bool
	deleted bool
}

func (s *saved) state() *saved { return s }

// object is a Registry, a Group, a Session, a Feed or a block.
type object interface {
	state() *saved
	kind() byte
	encode() []byte
}

func (*Registry) kind() byte { return keyRegistry }
func (*Group) kind() byte    { return keyGroup }
func (*Session) kind() byte  { return keySession }

func (all *Accounts) touch(o object) {
	if s := o.state(); !s.listed && !s.deleted {
		s.listed = true
		all.changed = append(all.changed, o)
	}
}

// forget deletes an object from the checkpoint.
func (all *Accounts) forget(o object) {
	s := o.state()
	s.deleted = true
	if s.written {
		all.checkpoints.Object(s.serial).DeleteParts(o.kind(), s.parts)
	}
}

// Checkpoint writes the objects that have changed.
func (all *Accounts) Checkpoint() {
	for _, o := range all.changed {
		s := o.state()
		s.listed = false
		if s.deleted {
			continue
		}
		if b, isBlock := o.(*block); isBlock {
			b.pages().PutPage(keyBlock, b.serial, b.encode())
		} else {
			s.parts = all.checkpoints.Object(s.serial).PutParts(o.kind(), o.encode(), s.parts)
		}
		s.written = true
	}
	all.changed = nil
}

// Digest passes the whole state to text, in an order that depends only on the state.
func (all *Accounts) Digest(text func(string)) {
	add := func(o object) { text(string(appendNumbers(o.encode(), o.state().serial))) }
	for _, stream := range all.FeedingStreams() {
		add(all.feeds[stream])
	}
	for _, r := range all.Sorted() {
		add(r)
		for _, g := range r.Groups() {
			add(g)
		}
		for _, s := range r.Sessions() {
			add(s)
		}
		blocks := r.blocks()
		for _, id := range slices.Sorted(maps.Keys(blocks)) {
			add(blocks[id])
		}
	}
}

// Cut separates the pairs of this package from the other sorted pairs of a checkpoint.
func Cut(all []protocol.Pair) (others, own []protocol.Pair) {
	from, to := checkpoint.FindKind(all, keyRegistry), checkpoint.FindKind(all, keyBlock+1)
	own = slices.Clone(all[from:to])
	return slices.Delete(all, from, to), own
}

// Restore restores the result of Cut, after the streams.
func (all *Accounts) Restore(pairs []protocol.Pair) error {
	all.events = new([]Event)
	registries := map[uint64]*Registry{}
	for len(pairs) > 0 {
		p, parts := checkpoint.JoinParts(pairs)
		pairs = pairs[1+parts:]
		in := protocol.Reader{Rest: p.Value}
		o := all.restoreObject(registries, p.Key, &in)
		if err := in.Done("state of the MQTT broker"); err != nil {
			return fmt.Errorf("restore key %x: %w", p.Key, err)
		}
		o.state().parts = parts
		o.state().written = true
	}
	for _, r := range registries {
		isWhole := r.finishLists()
		if !isWhole {
			return fmt.Errorf("restore the MQTT queues of account %q: a list lacks a message: %w", r.Account, protocol.ErrMalformed)
		}
	}
	for _, o := range all.changed {
		o.state().listed = false
	}
	all.changed = nil
	return nil
}

// restoreObject may return nil only after it has made in fail.
func (all *Accounts) restoreObject(registries map[uint64]*Registry, key []byte, in *protocol.Reader) object {
	serial := binary.BigEndian.Uint64(key[1:])
	if key[0] == keyFeed {
		return all.restoreFeed(serial, in)
	}
	if key[0] == keyRegistry {
		registries[serial] = all.restoreRegistry(serial, in)
		return registries[serial]
	}
	if key[0] == keyBlock {
		return registries[serial].restoreBlock(key, in)
	}
	r := registries[in.Uvarint()]
	switch {
	case r == nil:
		in.Fail()
		return nil
	case key[0] == keyGroup:
		return r.restoreGroup(serial, in)
	}
	return r.restoreSession(serial, in)
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func appendTexts(dst []byte, texts ...string) []byte {
	for _, text := range texts {
		dst = protocol.AppendText(dst, text)
	}
	return dst
}

// each calls read as often as the next number says, or until in fails.
func each(in *protocol.Reader, read func()) {
	for left := in.Uvarint(); left > 0 && !in.Failed(); left-- {
		read()
	}
}
