package remote

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/cli/internal/deploy/plan"
)

//go:embed rollback.sh
var rollbackScript string

// finalMark follows the ID of a final trial on the machine.
const finalMark = "final"

// reconnectPause is the time before each attempt to connect again.
const reconnectPause = time.Second

var errOver = errors.New("it has rebooted or taken the change back, or another deployment has been there")

// ErrKept means that a machine has not taken a change back.
var ErrKept = errors.New("it keeps the new files, because its data has moved, or because the old files can no longer open its store; remove the cause above, and deploy again")

// Trial has the terms on which a machine tries a change.
type Trial struct {
	ID    string // one word, the same on all machines
	Final bool   // as in plan.Trial
	// Timeout is how long the machine waits for a lost deployment before it takes the change back. The session tries
	// to connect again for as long.
	Timeout time.Duration
	// Turn is how long the machine then waits before it restarts a node that runs.
	Turn time.Duration
	// Lost reports a lost connection.
	Lost func(error)
}

// Arm begins a trial, or continues a pending one. From then on the machine takes back its record and the files of the
// change, unless it gets Confirm.
func (s *Session) Arm(ctx context.Context, c *plan.Change, trial Trial) error {
	s.mu.Lock()
	s.trial = trial
	s.mu.Unlock()
	name := trial.ID
	if trial.Final {
		name += " " + finalMark
	}
	seconds := func(d time.Duration) string { return strconv.Itoa(int((d + time.Second - 1) / time.Second)) }
	monitor := append(c.Machine.Monitors(), c.Member.Config.Monitor)[0]
	var newStore, newArchive string
	if c.MovesStore() {
		newStore = c.Member.Config.Store
	}
	if c.MovesArchive() {
		newArchive = c.Member.Config.ArchiveDir
	}
	mounts := strings.Join(plan.MountUnits(c.Member.Config.ArchiveDir), " ")
	arguments := []string{rollbackScript, name, seconds(trial.Timeout), seconds(trial.Turn), monitor, newStore, newArchive, mounts, recordFile}
	_, err := s.withUploads(ctx, c, s.change, "arm", slices.Concat(arguments, c.Write, c.Remove)...)
	return err
}

// TakeBack returns to the old files, and reloads the node. Settle must follow, or the machine does that by itself.
// After ErrKept the trial has ended.
func (s *Session) TakeBack(ctx context.Context) (needsRestart bool, err error) {
	output, err := s.change(ctx, "rollback", "take_back")
	if strings.TrimSpace(output) == "kept" {
		return false, ErrKept
	}
	return strings.TrimSpace(output) == "restart", err
}

// note drops a connection over which a step has not reached the machine.
func (s *Session) note(c *connection, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.connection != c:
	case !isUnreachable(err):
		s.lostAt = time.Time{}
	default:
		c.close()
		s.connection = nil
		if s.trial.Timeout == 0 {
			s.lost = err
		} else if s.lostAt.IsZero() {
			s.lostAt = time.Now()
			s.trial.Lost(err)
		}
	}
}

// connected returns the connection. It connects again until the machine has been lost for the trial's timeout.
func (s *Session) connected(ctx context.Context) (*connection, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.connection == nil && s.lost == nil {
		select {
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) { // the step itself may have ended long ago
				return nil, &UnreachableError{Reason: "the connection has not returned in time (--timeout)"}
			}
			return nil, ctx.Err()
		case <-time.After(reconnectPause):
		}
		if time.Since(s.lostAt) > s.trial.Timeout {
			s.lost = &UnreachableError{Reason: fmt.Sprintf("the connection has not returned within %v (--timeout)", s.trial.Timeout)}
			break
		}
		var err error
		s.connection, err = s.hold("again") // the lost connection may still have the lock, so any other error may pass
		if errors.Is(err, errOver) {
			s.lost = &UnreachableError{Reason: err.Error()}
		}
	}
	return s.connection, s.lost
}
