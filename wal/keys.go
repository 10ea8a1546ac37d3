package wal

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"

	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pagecheck"
	"holdfast/wal/internal/seal"
	"holdfast/wal/internal/segment"
)

// ErrKey is a refusal: the store is encrypted with a key that was not given. It is no corruption,
// and nothing was changed.
var ErrKey = errors.New("wrong or missing key")

// ErrPlainQuarantine is a refusal to encrypt a store while a readable copy of its data stays beside it.
var ErrPlainQuarantine = errors.New("encryption cannot be turned on while the quarantine holds stores that are not encrypted")

// Key encrypts the entries and the checkpoint of a store. A nil Key stands for no encryption.
type Key struct{ sealing *seal.Key }

// NewKey derives a key from a secret, which should have 32 random bytes or more.
func NewKey(secret []byte) (*Key, error) {
	if len(secret) == 0 {
		return nil, errors.New("the key is empty")
	}
	k, err := seal.NewKey(secret, seal.Fastest())
	if err != nil {
		return nil, fmt.Errorf("derive the store's key: %w", err)
	}
	return &Key{k}, nil
}

// ID names a key in 16 hexadecimal digits, without revealing it. It is empty for a nil Key.
func (k *Key) ID() string { return k.seal().ID().String() }

// Wrap encrypts another key, for data that lies outside the store.
func (k *Key) Wrap(key []byte) []byte { return k.sealing.SealValue(nil, []byte(wrappedKeyLabel), key) }

// Unwrap reverses Wrap. It fails for any other input.
func (k *Key) Unwrap(wrapped []byte) ([]byte, error) {
	return k.sealing.OpenValue([]byte(wrappedKeyLabel), wrapped)
}

// wrappedKeyLabel is the key of no checkpoint value, so neither can be taken for the other.
const wrappedKeyLabel = "holdfast wrapped key"

func (k *Key) seal() *seal.Key {
	if k == nil {
		return nil
	}
	return k.sealing
}

// Keys are the keys of a store directory. Either may be nil.
type Keys struct {
	// Current encrypts every new store. Dir.Open rewrites a store that is not encrypted with it, or,
	// if Current is nil, a store that is encrypted.
	Current *Key
	// Previous only reads a store that is not rewritten yet.
	Previous *Key
}

// find returns the key of a store. The key with the zero ID is nil.
func (k Keys) find(id layout.KeyID) (*Key, error) {
	if id == (layout.KeyID{}) {
		return nil, nil
	}
	var given []string
	for _, key := range []*Key{k.Current, k.Previous} {
		if key.seal().ID() == id {
			return key, nil
		}
		if key != nil {
			given = append(given, key.ID())
		}
	}
	have := "no key was given"
	if len(given) > 0 {
		have = "you gave the key " + strings.Join(given, " and the key ")
	}
	return nil, fmt.Errorf("%w: the store is encrypted with the key %s, but %s; nothing was changed", ErrKey, id, have)
}

// Unchanged returns those of the keys with which Dir.Open leaves the encryption of a directory's
// store as it is. ErrKey: the store needs another key.
func (k Keys) Unchanged(folder string) (Keys, error) {
	p, err := readPointer(folder)
	if err != nil {
		return Keys{}, err
	}
	key, err := k.find(p.Key)
	if err != nil {
		return Keys{}, fmt.Errorf("store directory %s: %w", folder, err)
	}
	return Keys{Current: key}, nil
}

// KeyReport says what a start with some keys does to the encryption of a directory.
type KeyReport struct {
	// Rewrite: the store is rewritten, because it is not encrypted with Keys.Current.
	Rewrite bool
	// From is the ID of the store's key. It is empty if the store is not encrypted, or if there is none.
	From string
	// Warnings name the quarantined stores that are not encrypted with Keys.Current.
	Warnings []string
}

// CheckKeys returns the ErrKey or ErrPlainQuarantine with which OpenDir would refuse a directory,
// besides the errors of CheckDir. Like CheckDir, it takes no lock and changes nothing.
func CheckKeys(path string, owner Owner, keys Keys) (report KeyReport, err error) {
	d := &Dir{path: path, owner: owner, opt: Options{Keys: keys}}
	found, err := d.inspectWithKeys()
	if err != nil {
		return report, err
	}
	if p := found.pointer; p != nil && p.Current && d.continues(p) {
		report.From, report.Rewrite = p.Key.String(), p.Key != keys.Current.seal().ID()
	}
	_, report.Warnings = d.quarantineKeys()
	return report, nil
}

// inspectWithKeys also refuses a directory that the keys do not suit.
func (d *Dir) inspectWithKeys() (inspection, error) {
	found, err := d.inspect()
	switch p := found.pointer; {
	case err != nil:
	case p == nil: // without the key, a node would replace its store by one that is not encrypted
		for _, serial := range directory.Serials(found.names) {
			if _, err := d.opt.Keys.find(keyOf(d.storePath(serial))); err != nil {
				return found, err
			}
		}
	case !p.Current || !d.continues(p):
	case p.Key != (layout.KeyID{}):
		_, err = d.opt.Keys.find(p.Key)
	case d.opt.Keys.Current != nil:
		if plain, _ := d.quarantineKeys(); len(plain) > 0 {
			err = fmt.Errorf("%w (%s): move the files in %s to a safe place, or start without the key and run `holdfast discard`; nothing was changed",
				ErrPlainQuarantine, strings.Join(plain, ", "), filepath.Join(d.path, directory.QuarantineName))
		}
	}
	return found, err
}

// continues reports whether a start goes on from a pointer. Otherwise it replaces a store that never had any data.
// A start with a wrong key leaves such a store, which must not refuse the right key. It still refuses a start without
// any key, which would turn encryption off.
func (d *Dir) continues(p *directory.Pointer) bool {
	_, err := d.opt.Keys.find(p.Key)
	hasOtherKey := p.Current && err != nil && d.opt.Keys.Current != nil
	return Owner(p.Owner) == d.owner && !(hasOtherKey && p.Lost().Blank())
}

// keyOf returns the ID of a store's key, as far as either file tells it. It reads only a few pages.
func keyOf(path string) (id layout.KeyID) {
	if file, err := segment.OpenToRead(directory.SegmentPath(path)); err == nil {
		defer file.Close()
		if header, err := file.Header(); err == nil {
			return header.Key
		}
	}
	data, err := fsys.Map(path, 4*layout.PageSize)
	if err != nil {
		return id
	}
	defer syscall.Munmap(data)
	if meta, err := pagecheck.NewestMeta(data); err == nil {
		_, _ = indexdb.CheckTree(data, meta, indexdb.Format{DecodeHead: func(record []byte) (layout.Head, error) {
			if head, err := layout.DecodeHead(record); err == nil {
				id = head.Key
			}
			return layout.Head{}, errFound // ends the walk
		}}, nil)
	}
	return id
}

// quarantineKeys names the quarantined stores that are not encrypted although they should be. It also
// returns a warning for each store that is not encrypted with the current key. A quarantined store
// may be corrupt, and may hold the only copy of its data, so nothing rewrites it.
func (d *Dir) quarantineKeys() (plain, warnings []string) {
	folder := filepath.Join(d.path, directory.QuarantineName)
	names, _ := namesIn(folder) // Quarantined reports a directory that cannot be read
	for _, serial := range directory.Serials(names) {
		q := Quarantined{Path: filepath.Join(folder, directory.IndexName(serial))}
		switch id := keyOf(q.Path); id {
		case d.opt.Keys.Current.seal().ID():
		case layout.KeyID{}:
			plain = append(plain, q.Name())
			warnings = append(warnings, q.ExposedWarning())
		default:
			warnings = append(warnings, fmt.Sprintf("the quarantined store %s is encrypted with the earlier key %s; keep that key for as long as you keep the store", q.Path, id))
		}
	}
	return plain, append(warnings, d.corruptWarnings()...)
}
