package node

import (
	"errors"
	"fmt"

	"holdfast/mesh/transport"
	"holdfast/node/config"
	"holdfast/node/internal/natsembed"
	"holdfast/wal"
)

// keyAdvice follows a wal.ErrKey.
const keyAdvice = "set store_key_file to that key; to change the key or to turn encryption off, set previous_store_key_file to it"

// StoreKeys reads the keys of a node's store: store_key_file and previous_store_key_file, or
// JetStream's key and prev_key in nats.include.
func StoreKeys(cfg *config.Config) (keys wal.Keys, err error) {
	current, previous, err := cfg.StoreKeys()
	if err != nil {
		return keys, err
	}
	includedCurrent, includedPrevious, err := natsembed.StoreKeys(cfg.NATS.Include)
	if err != nil {
		return keys, err
	}
	derive := func(name string, own []byte, includedName string, included []byte) (*wal.Key, error) {
		switch {
		case own != nil && included != nil:
			return nil, fmt.Errorf("%s and jetstream.%s in %s are mutually exclusive: remove one", name, includedName, cfg.NATS.Include)
		case own != nil:
			return wal.NewKey(own)
		case included != nil:
			return wal.NewKey(included)
		}
		return nil, nil
	}
	if keys.Current, err = derive("store_key_file", current, "key", includedCurrent); err == nil {
		keys.Previous, err = derive("previous_store_key_file", previous, "prev_key", includedPrevious)
	}
	return keys, err
}

// startKeys is StoreKeys for a start. An error also names the key that the store needs.
func startKeys(cfg *config.Config) (wal.Keys, error) {
	keys, err := StoreKeys(cfg)
	if err != nil {
		err = withNeededKey(err, cfg)
	}
	return keys, err
}

// withNeededKey adds a wal.ErrKey to an error that kept the key from being read, if the store has a key.
func withNeededKey(err error, cfg *config.Config) error {
	if _, needed := wal.CheckKeys(cfg.Store, ownerOf(cfg), wal.Keys{}); errors.Is(needed, wal.ErrKey) {
		return fmt.Errorf("%w; store directory %s: %w", err, cfg.Store, needed)
	}
	return err
}

func ownerOf(cfg *config.Config) wal.Owner {
	return wal.Owner{Cluster: cfg.Cluster.Name, Member: cfg.Name}
}

// checkStoreKeys finds the keys that Start would refuse, and notes what Start would do with the
// others. Readable says whether the store directory could be checked.
func checkStoreKeys(cfg *config.Config, readable bool) {
	const name = "store_key_file"
	keys, err := startKeys(cfg)
	if err != nil {
		cfg.Complain(name, "%v", err)
		return
	}
	if key, _, _ := natsembed.StoreKeys(cfg.NATS.Include); key != nil && len(key) < transport.MinSecret {
		cfg.Note("nats.include", "jetstream.key in %s has only %d bytes, so whoever has the disk may guess it; use a random one (openssl rand -base64 32)",
			cfg.NATS.Include, len(key))
	}
	if keys.Current != nil && cfg.BackupRecipientsFile == "" {
		cfg.Note(name, "the nightly backup of an encrypted store needs backup_recipients_file")
	}
	if !readable {
		return
	}
	report, err := wal.CheckKeys(cfg.Store, ownerOf(cfg), keys)
	switch {
	case errors.Is(err, wal.ErrKey):
		cfg.Complain(name, "store directory %s: %v; %s", cfg.Store, err, keyAdvice)
	case err != nil:
		cfg.Complain(name, "store directory %s: %v", cfg.Store, err)
	case report.Rewrite:
		cfg.Note(name, "at the next start the store is %s; that needs free space for a second copy", rekeyAction(report.From, keys.Current.ID()))
	case keys.Current != nil:
		cfg.Note(name, "the store is encrypted with the key %s", keys.Current.ID())
	}
	if err == nil && !report.Rewrite && keys.Previous != nil {
		cfg.Note("previous_"+name, "the store does not need the previous key %s; remove it from the configuration", keys.Previous.ID())
	}
	for _, warning := range report.Warnings {
		cfg.Note("store", "%s", warning)
	}
}

// rekeyAction says what happens to a store whose key changes. An ID is empty for no key.
func rekeyAction(from, to string) string {
	switch {
	case from == "":
		return "encrypted with the key " + to
	case to == "":
		return "decrypted"
	}
	return "encrypted with the key " + to + " in place of " + from
}
