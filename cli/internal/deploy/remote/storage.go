package remote

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"io"
	"strings"

	"holdfast/cli/internal/deploy/plan"
	"holdfast/internal/forecast"
)

//go:embed storage.sh
var storageScript string

// The actions on the gate of plan.Restore.
const (
	OpenGate   Action = "open_gate" // until the next boot
	RemoveGate Action = "remove_gate"
)

// FoundEmpty ends the wait of blank members for their data.
const FoundEmpty Action = "found_empty"

// Storage looks at the directories that a configuration names.
func (s *Session) Storage(ctx context.Context, c plan.Config) (plan.Storage, error) {
	output, err := s.ask(ctx, "storage", c.Store, c.ArchiveDir)
	found := storageOf(output)
	if err != nil {
		return found, err
	}
	output, err = s.ask(ctx, "contents", c.Store, c.ArchiveDir)
	switch {
	case err == nil:
		err = json.Unmarshal([]byte(output), &found.Contents)
	case isUnreachable(err):
	case found.Store == plan.NoStore: // the machine has no program that can tell more
		err = nil
	default:
		output, err = s.ask(ctx, "state_of", c.Store)
		found.Store = plan.StoreState(strings.TrimSpace(output))
	}
	return found, err
}

// Places asks the program that Check has uploaded whether the directories of a change survive a restart and a boot.
func (s *Session) Places(ctx context.Context, c *plan.Change) (places map[string]forecast.Place, err error) {
	if c.Delivery == plan.Deferred && c.Machine.Version == "" { // no program runs there yet
		return nil, nil
	}
	err = s.askUploaded(ctx, c, &places, "places", c.Paths()...)
	return places, err
}

func storageOf(output string) plan.Storage {
	facts := fields(output)
	found := plan.Storage{
		Mount:     facts["mount"],
		Restoring: facts["restoring"] != "", Archived: facts["archived"] != "", ArchivedSince: facts["archived-since"] != "",
	}
	if facts["files"] != "" {
		found.Store = plan.OtherFiles
	}
	return found
}

// CloseGate stops a node without data, and keeps it from starting. Unless an earlier restore is continued, it fails
// for a store with data. So all data behind a gate is the restored data.
func (s *Session) CloseGate(ctx context.Context, c plan.Config, continued bool) error {
	found, err := s.Storage(ctx, c)
	if err == nil && found.Store != plan.DataStore {
		err = s.Do(ctx, "stop_empty")
	}
	if err == nil {
		found, err = s.Storage(ctx, c) // the node may have got data before it stopped
	}
	switch {
	case err != nil || found.Store != plan.DataStore:
	case continued:
		err = s.Do(ctx, OpenGate)
	default:
		err = errors.New("its store has got data since the plan was made")
	}
	if err == nil {
		_, err = s.change(ctx, "close_gate", append([]string{c.ArchiveDir}, plan.MountUnits(c.ArchiveDir)...)...)
	}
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

// Harms returns what the node finds against the files that Check has uploaded, as it would in a reload.
func (s *Session) Harms(ctx context.Context, c *plan.Change) (harms []forecast.Harm, err error) {
	err = s.askUploaded(ctx, c, &harms, "harms", c.Remove...)
	return harms, err
}
