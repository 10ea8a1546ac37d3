package node

import (
	"io"
	"strings"
	"time"

	"holdfast/internal/forecast"
	"holdfast/node/config"
	"holdfast/node/edits"
	"holdfast/node/embedding/natsembed"
	"holdfast/node/process/impact"
	"holdfast/node/recovery/recorder"
	"holdfast/node/status/monitorclient"
)

// The functions of this file bring edited files to a running node, for the program's own commands.

// HarmError is the error of a reload that would lose data or cut somebody off.
type HarmError []forecast.Harm

// Error has a line for each harm, and one with the way to go on.
func (e HarmError) Error() string {
	var text strings.Builder
	for _, h := range e {
		text.WriteString(h.String() + "\n")
	}
	return text.String() + "correct the files; or if you intend this, apply them with `holdfast reload --allow-loss`"
}

// ErrNoReloads means that a node runs a release that reloads only on SIGHUP, and compares no files.
var ErrNoReloads = monitorclient.ErrNoReloads

// Origin asks the node at a monitor's HOST:PORT for the result of config.Config.Origin.
func Origin(monitor string) (file string, overrides config.Overrides, err error) {
	origin, err := monitorclient.FetchOrigin(monitor)
	return origin.File, origin.Overrides, err
}

// Compare returns the harms for which the node at a monitor's HOST:PORT would refuse to reload a checked configuration, and
// the harms that it would only log. Without a monitor, it returns those that need no running node.
func Compare(monitor string, cfg *config.Config) (refused HarmError, others []forecast.Harm, err error) {
	_, verdict, err := edits.Weigh(cfg, func(proposal *impact.Proposal) (impact.Verdict, error) {
		if monitor == "" {
			harms := append(impact.CheckDates(cfg.Name, proposal, time.Now()), impact.CheckAccess(cfg, proposal)...)
			harms = append(harms, recorder.CheckStore(cfg, StoreKeys)...)
			if !cfg.ForOtherMachine() {
				harms = append(harms, impact.CheckLogins(cfg.Name, recorder.ReadLogins(cfg), proposal, proposal)...)
			}
			return impact.Verdict{Harms: append(harms, recorder.Check(cfg)...)}, nil
		}
		return monitorclient.FetchVerdict(monitor, proposal)
	})
	verdict.Harms = append(verdict.Harms, recorder.CheckArchive(cfg, StoreKeys)...)
	refused, others = verdict.Refused()
	return refused, others, err
}

// AdmitsAnybody reports whether a client of a checked configuration needs no login.
func AdmitsAnybody(cfg *config.Config) (bool, error) { return natsembed.AdmitsAnybody(cfg) }

// DescribePlaces says whether the service can keep data at some paths of this machine.
func DescribePlaces(paths []string) map[string]forecast.Place { return impact.Places(paths, true) }

// RequestReload makes the node at a monitor's HOST:PORT reload, and prints the outcome.
func RequestReload(w io.Writer, monitor string) error {
	outcome, err := monitorclient.RequestReload(monitor)
	if err == nil {
		_, err = io.WriteString(w, outcome)
	}
	return err
}

// RequestAllowLoss calls Node.AllowLoss in the node at a monitor's HOST:PORT.
func RequestAllowLoss(monitor string) error { return monitorclient.RequestAllowLoss(monitor) }
