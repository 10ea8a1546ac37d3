package cli

import (
	"cmp"
	"errors"
	"fmt"
	"sync"

	"github.com/spf13/cobra"

	"holdfast/node"
	"holdfast/node/config"
	"holdfast/node/offline"
	"holdfast/wal"
)

// keyFlags adds --key-file and --config to a command. The function that it returns reads the keys of
// the store from the first of them that is given. It reads them only once, because the file may be a pipe.
func keyFlags(cmd *cobra.Command) func() (wal.Keys, error) {
	keyFile := cmd.Flags().String("key-file", "", "the `FILE` with the key of an encrypted store, in place of the configuration's keys")
	file := configFlag(cmd, "")
	return sync.OnceValues(func() (keys wal.Keys, err error) {
		if *keyFile != "" || file() == "" {
			return keysIn(*keyFile)
		}
		cfg, err := config.Peek(file(), "store_key_file", "previous_store_key_file")
		if err != nil {
			return keys, err
		}
		return node.StoreKeys(cfg)
	})
}

// keysIn reads the value of --key-file, which may be empty.
func keysIn(keyFile string) (keys wal.Keys, err error) {
	if keyFile == "" {
		return keys, nil
	}
	secret, err := config.ReadStoreKey(keyFile)
	if err != nil {
		return keys, fmt.Errorf("--key-file: %w", err)
	}
	keys.Current, err = wal.NewKey(secret)
	return keys, err
}

// accessFlags is keyFlags for a command that works on an existing store. The function that it returns
// runs the command. A key that cannot be read is an error only if the store needs a key.
func accessFlags(cmd *cobra.Command) func(do func(offline.Access) error) error {
	readKeys := keyFlags(cmd)
	return func(do func(offline.Access) error) error {
		keys, unread := readKeys()
		err := do(offline.Access{Keys: keys})
		if errors.Is(err, wal.ErrKey) {
			return errors.Join(unread, fmt.Errorf("%w; name that key with --key-file, or its configuration with --config", err))
		}
		return err
	}
}

// withNeededKey adds a wal.ErrKey to the error of a configuration whose store has a key that the
// configuration cannot locate, for example because a systemd credential is missing.
func withNeededKey(err error, file string, overrides config.Overrides) error {
	cfg, wrongStore := config.Peek(file, "store")
	if _, wrongKey := config.Peek(file, "store_key_file", "previous_store_key_file"); wrongStore != nil || wrongKey == nil {
		return err
	}
	if _, needed := (wal.Keys{}).Unchanged(cmp.Or(overrides.Store, cfg.Store)); errors.Is(needed, wal.ErrKey) {
		return fmt.Errorf("%w; %w", err, needed)
	}
	return err
}
