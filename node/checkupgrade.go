package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/forecast"
	"holdfast/node/config"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/status/events"
	"holdfast/node/status/monitorclient"
	"holdfast/wal"
)

// checkRunningRelease says what stands in the way of a restart with this release. A cluster that is not finalized gets only
// a warning, because the restart would work, and because a reload of the running node must pass the check too.
func checkRunningRelease(cfg *config.Config, monitor string) {
	err := monitorclient.CheckUpgradePath(monitor)
	if _, isUnfinalized := errors.AsType[*monitorclient.UnfinalizedError](err); isUnfinalized {
		cfg.Warn("", "%v", err)
	} else if err != nil {
		cfg.Complain("", "%v", err)
	}
}

// UpgradeHarms returns who would be locked out or let in if this release took the place of the node at a monitor's HOST:PORT.
// That node cannot judge this itself. The result is empty if it runs this release already.
func UpgradeHarms(monitor string, cfg *config.Config) []forecast.Harm {
	if !monitorclient.RunsOlderRelease(monitor) {
		return nil
	}
	return slices.Concat(openingHarms(monitor, cfg), certificateHarms(monitor, cfg), natsembed.DenialHarms(cfg), channelHarms(monitor, cfg))
}

// openingHarms stands in for the record, in which an older release does not note that it has had users.
func openingHarms(monitor string, cfg *config.Config) []forecast.Harm {
	entrances, err := natsembed.EntrancesOf(cfg)
	if err != nil {
		return nil // Check reports it
	}
	guard := entrances.Guard
	if !guard.LacksUsers || len(guard.Ports) == 0 || !monitorclient.KeepsStrangersOut(monitor) {
		return nil
	}
	const text = "%s: the running node admits nobody from the network without a login, and these files have no user, " +
		"so the upgrade would admit everybody at %s; add a user, or pass --allow-loss"
	return []forecast.Harm{forecast.NewHarm(forecast.CutsOffClients, text, cfg.Name, strings.Join(guard.Ports, " and "))}
}

func certificateHarms(monitor string, cfg *config.Config) (harms []forecast.Harm) {
	if cfg.Mosquitto() == nil || cfg.SetsRetired("mqtt.strict_certificates") {
		return nil
	}
	const lockout = "%s: this release refuses the certificates that Mosquitto refuses, so the upgrade may lock devices out: %s"
	for _, text := range natsembed.MissingRoots(cfg) {
		harms = append(harms, forecast.NewHarm(forecast.CutsOffClients, lockout, cfg.Name, text))
	}
	seen, err := monitorclient.WeakCertificates(monitor)
	if err != nil {
		harms = append(harms, forecast.NewHarm(forecast.Notice, lockout, cfg.Name, "the node's events cannot be read: "+err.Error()))
	}
	if seen != "" {
		const remedy = "renew their certificates, complete cafile, or admit short keys with `ciphers DEFAULT:@SECLEVEL=1`; then pass --allow-loss"
		harm := forecast.NewHarm(forecast.CutsOffClients, lockout, cfg.Name, remedy)
		harm.Amount = fmt.Sprintf(" (the running node says: %q)", seen)
		harms = append(harms, harm)
	}
	return harms
}

// raiseWarnings names the hazards of a start on a store of an old level.
func raiseWarnings(cfg *config.Config) []string {
	if level, hasData := wal.StoreLevel(cfg.Store); hasData {
		return cfg.RaiseWarnings(level)
	}
	return nil
}

func warnOfRaise(cfg *config.Config) {
	for _, warning := range raiseWarnings(cfg) {
		cfg.Warn("", "%s", warning)
	}
}

// logRaiseAhead is for an operator who has skipped the check.
func (n *Node) logRaiseAhead() {
	for _, warning := range raiseWarnings(n.config) {
		n.logger.Warn("the store has an old level", "note", warning)
	}
}

// recordRaise runs on the loop.
func (n *Node) recordRaise(from, to int) {
	n.logger.Info("the cluster has raised its level; the releases without that level refuse its stores", "from", from, "to", to)
	n.journal.Add(events.Upgrade, fmt.Sprintf("raised its store from level %d to level %d", from, to))
}
