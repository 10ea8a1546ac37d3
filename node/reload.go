package node

import (
	"errors"
	"log/slog"
	"slices"

	"holdfast/node/config"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/process/certs"
	"holdfast/node/process/peering"
	"holdfast/node/process/reload"
)

// Reload reads the node's configuration file again, and applies the keys that can change while
// the node runs. Nothing changes if the file has an error, or would lose data or cut somebody off; see
// [Node.AllowLoss]. Reload logs the outcome, and names the changed
// keys that need a restart. It reloads the embedded NATS server only if the users, the
// certificates or the files of nats.include have changed. It must not be called on the loop.
func (n *Node) Reload() error { return n.reloader.Reload() }

// newReloader lists all that a reload can change. The members come before the NATS server, whose reload may wait
// for a leader that only the new member list brings.
func (n *Node) newReloader() *reload.Reloader {
	steps := append(logLevelSteps(n.logger),
		reload.Step{Keys: []string{"store_limit_mb"}, Prepare: n.prepareStoreLimit},
		reload.Step{Keys: peering.ReloadedKeys, Prepare: n.preparePeers},
		reload.Step{Keys: serverKeys, Prepare: n.prepareServer},
		reload.Step{Keys: []string{"fleet"}, Prepare: n.prepareFleet},
		reload.Step{Keys: []string{"nats.copy_kbit_per_s"}, Prepare: n.prepareCopyRate},
		reload.Step{
			Keys:    []string{"mqtt.max_queued_messages", "mqtt.max_queued_mb", "mqtt.max_session_absence", "mqtt.retain_delay"},
			Prepare: n.prepareMQTTSettings,
		},
		reload.Step{Keys: []string{"mqtt.bridge"}, Prepare: n.prepareBridges},
		reload.Step{Keys: []string{"tunnel"}, Prepare: n.prepareTunnels},
		reload.Step{Keys: []string{"rate_limit"}, Prepare: n.prepareRateLimits},
		reload.Step{Prepare: n.prepareArchives},
		reload.Step{Prepare: n.prepareDefinitions},
		reload.Step{Prepare: func(next *config.Config) (reload.Change, error) { return n.reviewer.Prepare(next) }},
	)
	return reload.New(reload.Options{Config: n.config, Check: n.checkReload, Steps: steps, Applied: n.recordReload, Notify: n.notify, Logger: n.logger})
}

var serverKeys = []string{
	"nats.include", "nats.tls.cert", "nats.tls.key", "user", "site", "site_port", "hub",
	"mqtt.hosts", "mqtt.include", "mqtt.account", "mqtt.open_nats", "mqtt.strict_patterns",
}

// checkReload refuses a configuration with which the next start would fail.
func (n *Node) checkReload(next *config.Config) {
	certs.Check(next)
	natsembed.CheckReload(next)
	checkBackupRecipients(next)
	if n.opensStoreDifferently(next) {
		CheckStore(next)
	}
}

// opensStoreDifferently reports whether an edit concerns the store, its owner or its keys. Other reloads must
// not depend on the store's key, because the operator may have taken its file away after the start.
func (n *Node) opensStoreDifferently(next *config.Config) bool {
	storeKeys := []string{"name", "cluster.name", "store", "store_key_file", "previous_store_key_file"}
	if slices.ContainsFunc(n.config.ChangedKeys(next), func(key string) bool { return slices.Contains(storeKeys, key) }) {
		return true
	}
	keys, err := StoreKeys(next)
	if err != nil {
		_, _, unreadable := next.StoreKeys()
		return unreadable == nil
	}
	return keys.Current.ID() != n.keys.Current.ID()
}

// logLevelSteps reload log.level, if the logger's handler has a SetLevel method.
func logLevelSteps(logger *slog.Logger) []reload.Step {
	handler, ok := logger.Handler().(interface{ SetLevel(slog.Level) })
	if !ok {
		return nil
	}
	return []reload.Step{{Keys: []string{"log.level"}, Prepare: func(next *config.Config) (reload.Change, error) {
		return reload.Change{Apply: func() error { handler.SetLevel(next.Log.MinLevel()); return nil }}, nil
	}}}
}

func (n *Node) prepareServer(next *config.Config) (reload.Change, error) {
	var srv *natsembed.Server
	var listens bool
	if err := n.call(func() { srv, listens = n.server, n.listens }); err != nil {
		return reload.Change{}, err
	}
	if !listens {
		return reload.Change{}, errors.New("the node is still starting; reload again when it accepts clients")
	}
	prepared, err := srv.PrepareReload(next)
	if err != nil {
		return reload.Change{}, err
	}
	return reload.Change{Apply: prepared.ApplyIfChanged, Force: prepared.Apply, RestartKeys: prepared.Pending, File: next.NATS.Include}, nil
}

func (n *Node) preparePeers(next *config.Config) (reload.Change, error) {
	change, err := n.peers.Prepare(next)
	return change, advised(err, next.Name)
}

func (n *Node) prepareFleet(next *config.Config) (reload.Change, error) {
	return reload.Change{Apply: func() error { return n.call(func() { n.observer.SetFleet(next.Fleet, next.Hub) }) }}, nil
}

func (n *Node) prepareCopyRate(next *config.Config) (reload.Change, error) {
	return reload.Change{Apply: func() error { return n.call(func() { n.setCopyRate(next) }) }}, nil
}

func (n *Node) setCopyRate(cfg *config.Config) { n.copyRate = copyRate(cfg) }

// copyRate returns nats.copy_kbit_per_s in bytes per second.
func copyRate(cfg *config.Config) int { return cfg.NATS.CopyKbitPerSecond * (1000 / 8) }
