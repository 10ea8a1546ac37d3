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
	return monitorclient.PrintDefinitionsDiff(w, monitor, &definition.Candidate{Definitions: cfg.Definitions()})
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
	all, err := n.read(candidate)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	changes, allowed := false, true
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

// read returns the definitions of a candidate, or else those that a reload would read.
func (n definitionPages) read(candidate *definition.Candidate) ([]definition.Definition, error) {
	if candidate != nil {
		return natsembed.Definitions(n.config.NATS.Include, candidate.Definitions)
	}
	next, err := n.config.Reread(Check)
	if errors.Is(err, config.ErrNoFile) {
		return nil, errors.New(err.Error() + "; name a file with --config")
	}
	if err != nil {
		return nil, err
	}
	return natsembed.Definitions(next.NATS.Include, next.Definitions())
}
