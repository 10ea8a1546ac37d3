package node

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"holdfast/node/config"
	"holdfast/node/internal/embedding/natsembed"
	"holdfast/node/internal/ops/monitorclient"
	"holdfast/node/internal/process/reload"
	"holdfast/node/internal/serving/definition"
	"holdfast/node/internal/serving/streamcheck"
)

// PrintDefinitions asks the monitor at HOST:PORT for the cluster's streams, consumers, buckets and object
// stores, and prints them as a configuration declares them.
func PrintDefinitions(w io.Writer, monitor string) error {
	return monitorclient.PrintDefinitions(w, monitor)
}

// PrintDefinitionsDiff prints what the definitions of a configuration file would change in the cluster of the
// monitor at HOST:PORT. If file is "", the node reads its own file again.
func PrintDefinitionsDiff(w io.Writer, monitor, file string) error {
	if file == "" {
		return monitorclient.PrintDefinitionsDiff(w, monitor, nil)
	}
	cfg, err := config.PeekDefinitions(file)
	if err != nil {
		return err
	}
	return monitorclient.PrintDefinitionsDiff(w, monitor, candidateOf(cfg))
}

func (n *Node) prepareDefinitions(next *config.Config) (reload.Change, error) {
	all, err := natsembed.Definitions(next.NATS.Include, next.Definitions())
	return reload.Change{Apply: func() error { return n.call(func() { n.member.SetDefinitions(all) }) }}, err
}

// definitionPages implements monitor.Definitions on the loop.
type definitionPages struct{ *Node }

func (n definitionPages) List(ctx context.Context) (string, error) {
	var listing definition.Listing
	if err := n.callWithin(ctx, func() { listing = definition.List(n.member.Machine(), n.member.LimitsOf) }); err != nil {
		return "", err
	}
	return listing.String(), nil
}

// previewStep is the number of definitions that one turn of the loop compares.
const previewStep = 100

func (n definitionPages) Diff(ctx context.Context, candidate *definition.Candidate) (string, error) {
	all, candidate, err := n.read(candidate)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	changes, allowed := false, true
	var hidden string
	if err := n.callWithin(ctx, func() { hidden, changes = n.previewHidden(candidate) }); err != nil {
		return "", err
	}
	text.WriteString(hidden)
	for part := range slices.Chunk(all, previewStep) {
		err := n.callWithin(ctx, func() {
			allowed = n.member.Machine().TakesDefinitions()
			for _, d := range part {
				lines, changed := definition.Preview(n.member.Machine(), &d, n.member.LimitsOf(d.Account))
				text.WriteString(lines)
				changes = changes || changed
			}
		})
		if err != nil {
			return "", err
		}
	}
	if !allowed {
		text.WriteString(definition.NeedsLevel + "\n")
	} else if !changes {
		text.WriteString("a reload would change nothing\n")
	}
	return text.String(), nil
}

// read returns the definitions of a candidate. Without a candidate it reads the file as a reload would, and
// returns that as the candidate.
func (n definitionPages) read(candidate *definition.Candidate) ([]definition.Definition, *definition.Candidate, error) {
	include := n.config.NATS.Include
	if candidate == nil {
		next, err := n.config.Reread(Check)
		if errors.Is(err, config.ErrNoFile) {
			return nil, nil, errors.New(err.Error() + "; name a file with --config")
		}
		if err != nil {
			return nil, nil, err
		}
		include, candidate = next.NATS.Include, candidateOf(next)
	}
	all, err := natsembed.Definitions(include, candidate.Definitions)
	return all, candidate, err
}

func candidateOf(cfg *config.Config) *definition.Candidate {
	accounts, known := natsembed.ServedAccounts(cfg.NATS.Include)
	return &definition.Candidate{Definitions: cfg.Definitions(), Accounts: accounts, HasAccounts: known}
}

// previewHidden returns a line for each account whose streams no client could reach with a candidate, and
// whether the candidate changes these lines. The loop calls it.
func (n definitionPages) previewHidden(candidate *definition.Candidate) (lines string, changes bool) {
	streams := streamcheck.List(n.member.Machine())
	before := streamcheck.HiddenWarnings(streams, n.member.JetStreamAccounts())
	after := before
	if candidate.HasAccounts {
		after = streamcheck.HiddenWarnings(streams, candidate.Accounts)
	}
	for _, warning := range after {
		lines += "warning: " + warning + "\n"
	}
	return lines, !slices.Equal(before, after)
}
