package config

import (
	"bytes"
	"fmt"
	"os"
	"sync"

	"holdfast/mesh/transport"
)

// StoreKeys reads store_key_file and previous_store_key_file. Each is nil if it is not configured.
// Load does not read them, because a node must refuse a missing key as it refuses a wrong one.
func (c *Config) StoreKeys() (current, previous []byte, err error) {
	if c.source.pipedKey != nil {
		current, err = c.source.pipedKey()
	} else {
		current, err = ReadStoreKey(c.StoreKeyFile)
	}
	if err == nil && current != nil && len(current) < transport.MinSecret {
		err = fmt.Errorf("the key in %s has %d bytes, at least %d are needed (openssl rand -base64 32)", c.StoreKeyFile, len(current), transport.MinSecret)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("store_key_file: %w", err)
	}
	if previous, err = ReadStoreKey(c.PreviousStoreKeyFile); err != nil {
		return nil, nil, fmt.Errorf("previous_store_key_file: %w", err)
	}
	return current, previous, nil
}

// keyOfPipe returns a function that remembers the key in a pipe, because several checks need that key. It returns nil for
// a regular or missing file, which can be read again.
func keyOfPipe(path string) func() ([]byte, error) {
	if info, err := os.Stat(path); err != nil || info.Mode().IsRegular() {
		return nil
	}
	return sync.OnceValues(func() ([]byte, error) { return ReadStoreKey(path) })
}

// ReadStoreKey reads a store's key, without white space around it. It is nil for an empty path. The
// key may be short, because it may come from a JetStream configuration.
func ReadStoreKey(path string) ([]byte, error) {
	if path == "" {
		return nil, nil
	}
	content, err := readPrivate(path)
	if content = bytes.TrimSpace(content); err == nil && len(content) == 0 {
		err = fmt.Errorf("%s is empty", path)
	}
	return content, err
}
