package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/migrateapi"
)

// prepare runs for all streams before any is copied. It stops the target's mirrors and sources, and
// frees the subjects that a stream has given up.
func (j *job) prepare(ctx context.Context) error {
	switch {
	case j.action == replace:
		return j.target.deleteStream(ctx, j.name)
	case j.action == update && (len(j.origins) > 0 || !slices.Equal(j.before.Stream.Config.Subjects, j.info.Config.Subjects)):
		if _, err := j.begin(ctx, j.info); !isProtected(err) { // copy deals with that
			return err
		}
	}
	return nil
}

// begin opens the stream at the target.
func (j *job) begin(ctx context.Context, info *server.StreamInfo) (*migrateapi.State, error) {
	described := *info
	if described.Created.IsZero() {
		if described.Created = j.before.Now; j.before.Stream != nil {
			described.Created = j.before.Stream.Created
		}
	}
	return j.target.state(ctx, migrateapi.Begin, &described)
}

// maxClockWait is the longest that a copy waits for the target's clock to reach the time of the
// source's last message. The target stores no time that is in its future.
const maxClockWait = 10 * time.Second

// copy makes the stream at the target equal to the source's. After an error it can be called again.
// If the stream's protection forbids a change, only a new copy can follow the source.
func (j *job) copy(ctx context.Context) error {
	err := j.copyChanges(ctx)
	if !isProtected(err) {
		return err
	}
	j.action = replace
	if err := j.checkConsumers(ctx); err != nil {
		return err
	}
	if err := j.target.deleteStream(ctx, j.name); err != nil {
		return err
	}
	return j.copyChanges(ctx)
}

// copyChanges takes the stream through the steps of one run.
func (j *job) copyChanges(ctx context.Context) error {
	info, err := j.source.Stream(ctx, j.name)
	if err != nil {
		return err
	}
	if !info.Created.Equal(j.info.Created) && info.State.LastSeq < j.reached {
		return errors.New("the stream was created anew at the source; run the command again")
	}
	j.reached, j.notes = info.State.LastSeq, nil
	state, err := j.begin(ctx, info)
	if err != nil {
		return err
	}
	if ahead := info.State.LastTime.Sub(state.Now); ahead > 0 && ahead <= maxClockWait {
		if err := sleep(ctx, ahead); err != nil {
			return err
		}
	}
	removals := &remover{target: j.target, stream: j.name}
	if err := j.copyMessages(ctx, info, &state.Stream.State, removals); err != nil {
		return err
	}
	if err := j.checkDenied(ctx, info, removals.denied); err != nil {
		return err
	}
	if err := j.copyConsumers(ctx, info, state.Consumers); err != nil {
		return err
	}
	request := migrateapi.StreamRequest{Config: info.Config, Positions: j.positions(info)}
	if _, err := j.target.step(ctx, migrateapi.End, j.name, request); err != nil {
		return err
	}
	if durables, ok := j.source.(DurableSource); ok {
		return durables.CopyDurables(ctx, j.name)
	}
	return nil
}

// copyMessages follows the source's removals and appends its new messages. Had is the state at the
// target.
func (j *job) copyMessages(ctx context.Context, info *server.StreamInfo, had *server.StreamState, removals *remover) error {
	state, config := &info.State, &info.Config
	removeGaps := func() error {
		err := j.source.Gaps(ctx, info, min(had.LastSeq, state.LastSeq), func(first, last uint64) error { return removals.add(ctx, first, last) })
		return errors.Join(err, removals.flush(ctx))
	}
	first := state.FirstSeq
	if state.Msgs == 0 {
		first = state.LastSeq + 1
	}
	if had.Msgs > 0 && had.FirstSeq < first {
		if err := errors.Join(removals.add(ctx, 1, first-1), removals.flush(ctx)); err != nil {
			return err
		}
	}
	// Under these limits, a message that the source has removed could displace one that it has kept.
	// Otherwise the search for gaps can wait: new values of keys remove the old values by themselves.
	gaps := had.Msgs > 0 && had.LastSeq >= first && state.Msgs < state.LastSeq-first+1
	if gaps && had.LastSeq < state.LastSeq && (config.MaxMsgs > 0 || config.MaxBytes > 0 || config.MaxMsgsPer > 1) {
		if err := removeGaps(); err != nil {
			return err
		}
		gaps = false
	}
	if err := j.appendMessages(ctx, info, had.LastSeq); err != nil || !gaps {
		return err
	}
	now, err := j.target.Stream(ctx, j.name)
	if err != nil || now.State.Msgs == state.Msgs {
		return err
	}
	return removeGaps()
}

// checkDenied returns the error of a denied removal, unless the target's own limits have removed the
// messages since, as they usually do, or are about to.
func (j *job) checkDenied(ctx context.Context, info *server.StreamInfo, denied error) error {
	if denied == nil {
		return nil
	}
	state, err := j.target.state(ctx, migrateapi.Inspect, info)
	if err != nil || state.Stream == nil {
		return err
	}
	c := &comparison{source: info, target: state.Stream}
	if c.compareStates(state.Now); len(c.differences) > 0 {
		return denied
	}
	return nil
}

func (j *job) appendMessages(ctx context.Context, info *server.StreamInfo, after uint64) error {
	if after >= info.State.LastSeq {
		return nil
	}
	up, err := j.target.upload(j.name, after, func(messages int) { j.copied.Add(uint64(messages)) })
	if err != nil {
		return err
	}
	defer up.close()
	if err := j.source.Read(ctx, info, after+1, func(m *migrateapi.Message) error { return up.add(ctx, m) }); err != nil {
		return err
	}
	if err := up.flush(ctx); err != nil || up.last == info.State.LastSeq {
		return err
	}
	if _, err := j.target.step(ctx, migrateapi.Skip, j.name, migrateapi.SkipRequest{Last: info.State.LastSeq, Time: info.State.LastTime}); err != nil {
		return fmt.Errorf("advance the last sequence: %w", err)
	}
	return nil
}

// positions returns, for each source of the stream, a sequence of the origin that the stream has
// reached, or 0. The target also finds positions in the headers of the messages, but the stream may
// have removed the last of them.
func (j *job) positions(info *server.StreamInfo) []uint64 {
	positions := make([]uint64, len(info.Config.Sources))
	for i, source := range info.Config.Sources {
		status := findSource(info.Sources, source)
		if status == nil {
			continue
		}
		if positions[i] = status.Seq; status.Seq > 0 || status.Lag > 0 || status.Active < 0 || status.Error != nil || source.External != nil {
			continue
		}
		// Older servers report only that the stream has caught up.
		for _, origin := range j.origins {
			if origin.name == source.Name && origin.info.State.LastSeq >= source.OptStartSeq &&
				(source.OptStartTime == nil || source.OptStartTime.Before(origin.info.State.LastTime)) {
				positions[i] = origin.info.State.LastSeq
			}
		}
	}
	return positions
}

// findSource returns the status of a source, or nil. Before nats-server 2.10 a status has no filter,
// but the origins are distinct.
func findSource(statuses []*server.StreamSourceInfo, source *server.StreamSource) *server.StreamSourceInfo {
	prefix := func(external *server.ExternalStream) string {
		if external == nil {
			return ""
		}
		return external.ApiPrefix
	}
	found := slices.DeleteFunc(slices.Clone(statuses), func(s *server.StreamSourceInfo) bool {
		return s == nil || s.Name != source.Name || prefix(s.External) != prefix(source.External)
	})
	if len(found) > 1 {
		found = slices.DeleteFunc(found, func(s *server.StreamSourceInfo) bool {
			return s.FilterSubject != source.FilterSubject || !slices.Equal(s.SubjectTransforms, source.SubjectTransforms)
		})
	}
	if len(found) != 1 {
		return nil
	}
	return found[0]
}
