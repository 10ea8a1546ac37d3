package remote

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"io"

	"holdfast/cli/internal/deploy/plan"
)

//go:embed storage.sh
var storageScript string

// The actions on the gate of plan.Restore.
const (
	OpenGate   Action = "open_gate" // until the next boot
	RemoveGate Action = "remove_gate"
)

// Storage looks at the directories that a configuration names.
func (s *Session) Storage(ctx context.Context, c plan.Config) (plan.Storage, error) {
	output, err := s.run(ctx, nil, "storage", c.Store, c.ArchiveDir)
	return storageOf(output), err
}

func storageOf(output string) plan.Storage {
	facts := fields(output)
	return plan.Storage{
		Store: plan.StoreState(facts["store"]), Mount: facts["mount"],
		Restoring: facts["restoring"] != "", Archived: facts["archived"] != "", ArchivedSince: facts["archived-since"] != "",
	}
}

// CloseGate stops a node without data, and keeps it from starting. Unless an earlier restore is continued, it fails
// for a store with data.
func (s *Session) CloseGate(ctx context.Context, c plan.Config, continued bool) error {
	run := "first"
	if continued {
		run = "continued"
	}
	_, err := s.change(ctx, "close_gate", append([]string{c.Store, run, c.ArchiveDir}, plan.MountUnits(c.ArchiveDir)...)...)
	return err
}

// Restore streams a backup file into the store of the installed configuration. A failure leaves no store.
func (s *Session) Restore(ctx context.Context, c plan.Config, write func(io.Writer) error) error {
	connection, err := s.connected(ctx)
	if err != nil {
		return err
	}
	request := s.request("restore", append([]string{s.id, c.Store}, plan.MountUnits(c.Store)...)...)
	input, feed := io.Pipe()
	written := make(chan error, 1)
	go func() {
		written <- write(feed)
		feed.Close()
	}()
	var complaints bytes.Buffer
	cmd := s.ssh(ctx, connection, asStep)
	cmd.Stdin, cmd.Stderr = io.MultiReader(bytes.NewReader(request), input), &complaints
	err = cmd.Run()
	input.Close()
	unwritten := <-written
	if err != nil && (unwritten == nil || errors.Is(unwritten, io.ErrClosedPipe)) {
		return cmp.Or(ctx.Err(), failure(err, &complaints))
	}
	return unwritten
}
