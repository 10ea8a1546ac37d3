package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
	"holdfast/node/internal/embedding/natsembed"
	"holdfast/node/internal/ops/collect/statusbuilder"
	"holdfast/node/internal/ops/monitorclient"
	"holdfast/node/internal/serving/streamcheck"
	"holdfast/node/offline"
	"holdfast/wal"
)

// checkStreams warns of stored streams that the configuration would hide, and of rings that do not fit into
// the store. Readable says whether the store directory could be checked.
func checkStreams(cfg *config.Config, readable bool) {
	limit, err := natsembed.StoreLimitBytes(cfg)
	if err != nil {
		return // Check reports the error
	}
	var streams []streamcheck.Stream
	if readable {
		streams, err = storedStreams(cfg)
	}
	if err != nil {
		cfg.Note("store", "the stored streams were not compared with the configuration: %v", err)
	}
	for _, warning := range hiddenBy(cfg.NATS.Include, streams) {
		cfg.Warn("nats.include", "%s", warning)
	}

	space := statusbuilder.SpaceOf(cfg.Store, limit, wal.StoreBytes(cfg.Store, ownerOf(cfg)))
	if warning := space.LimitWarning(); warning != "" {
		cfg.Warn("store_limit_mb", "%s", warning)
	}
	if warning := space.RingWarning(withDeclared(cfg, streams)); warning != "" {
		cfg.Warn("store_limit_mb", "%s", warning)
	}
}

// hiddenBy returns the warnings about the streams whose accounts an included file does not serve.
func hiddenBy(include string, streams []streamcheck.Stream) []string {
	served, known := natsembed.ServedAccounts(include)
	if !known {
		return nil
	}
	return streamcheck.HiddenWarnings(streams, served)
}

// storedStreams reads the streams from the store, or asks the node that runs on it.
func storedStreams(cfg *config.Config) ([]streamcheck.Stream, error) {
	keys, err := startKeys(cfg)
	if err != nil {
		return nil, nil // checkStoreKeys reports the error
	}
	state, err := offline.Access{Keys: keys}.State(cfg.Store)
	switch {
	case errors.Is(err, wal.ErrLocked):
		listing, err := monitorclient.FetchStreams(cfg.Monitor.Listen)
		if err == nil && listing.Cluster != cfg.Cluster.Name {
			return nil, fmt.Errorf("the monitor at %s belongs to another cluster", cfg.Monitor.Listen)
		}
		return listing.Streams, err
	case errors.Is(err, os.ErrNotExist):
		return nil, nil
	case err != nil || state == nil:
		return nil, err
	}
	return streamcheck.List(state), nil
}

// withDeclared returns the streams as they will be once the definitions of the configuration are applied.
func withDeclared(cfg *config.Config, stored []streamcheck.Stream) (streams []streamcheck.Stream) {
	definitions, _ := natsembed.Definitions(cfg.NATS.Include, cfg.Definitions()) // Check reports the error
	declared := map[[2]string]bool{}
	for _, d := range definitions {
		var stream server.StreamConfig
		if d.Consumer == "" && json.Unmarshal([]byte(d.Config), &stream) == nil {
			declared[[2]string{d.Account, d.Stream}] = true
			streams = append(streams, streamcheck.Stream{Account: d.Account, Name: d.Stream, RingBytes: streamcheck.RingBytes(&stream)})
		}
	}
	return append(streams, slices.DeleteFunc(stored, func(s streamcheck.Stream) bool { return declared[[2]string{s.Account, s.Name}] })...)
}
