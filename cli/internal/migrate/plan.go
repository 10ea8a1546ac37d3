package migrate

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/header"
	"holdfast/internal/migrateapi"
)

// action is what a run does with a stream.
type action string

const (
	create  action = "create"
	update  action = "update"
	replace action = "copy again" // delete it at the target, and create it
	keep    action = "nothing to do"
)

// job is the migration of one stream. One goroutine at a time works on it.
type job struct {
	name   string
	source Source
	target target

	// The plan.
	action    action
	info      *server.StreamInfo     // at the source
	consumers []*server.ConsumerInfo // at the source
	before    *migrateapi.State      // at the target
	expected  uint64                 // estimate of the messages to copy
	origins   []*job                 // of the stream's mirror or sources

	// The outcome.
	copied     atomic.Uint64 // messages; the progress bar reads it
	reached    uint64        // the source's last sequence when the copy began
	notes      []string
	comparison *comparison
	err        error
}

// refusal is the error of a stream that was left untouched on purpose.
type refusal string

func (r refusal) Error() string { return string(r) }

const deleteAdvice = "; to copy the source's stream, delete the stream at the target"

// plan decides on the action. It changes nothing. Names are those of all streams of the source.
func (j *job) plan(ctx context.Context, names []string) (err error) {
	if j.info, err = j.source.Stream(ctx, j.name); err != nil {
		return fmt.Errorf("at the source: %w", err)
	}
	if j.consumers, err = j.source.Consumers(ctx, j.name); err != nil {
		return fmt.Errorf("at the source: %w", err)
	}
	if j.before, err = j.target.state(ctx, migrateapi.Inspect, j.info); err != nil {
		return fmt.Errorf("at the target: %w", err)
	}
	for _, other := range j.before.Overlaps {
		if !slices.Contains(names, other) {
			return refusal(fmt.Sprintf("the stream %q at the target listens to the same subjects; delete it, or change its subjects", other))
		}
	}
	j.action, j.expected, j.reached = create, j.info.State.Msgs, j.info.State.LastSeq
	if j.before.Stream == nil {
		return nil
	}
	if j.action, err = j.checkMessages(ctx); err != nil {
		return err
	}
	if err := j.checkConsumers(ctx); err != nil || j.action == replace {
		return err
	}
	j.expected = min(j.expected, j.reached-min(j.before.Stream.State.LastSeq, j.reached))
	needsConversion := j.before.Conversion.OverflowIndex != 0 // the queues may take more now
	if j.before.Migrated && !j.before.Open && j.expected == 0 && !needsConversion {
		if j.comparison, err = j.compare(ctx); err == nil && len(j.comparison.differences) == 0 {
			j.action = keep
		}
	}
	return err
}

// checkMessages refuses a stream of the target that has, or had, messages that the source did not have.
func (j *job) checkMessages(ctx context.Context) (action, error) {
	at, there := j.before.Stream, j.info
	switch {
	case !j.before.Migrated && (!j.before.MayBegin || at.State.LastSeq >= max(there.State.FirstSeq, 1)):
		return "", refusal("the stream exists at the target with other messages" + deleteAdvice)
	case !j.before.Migrated || at.State.LastSeq == 0:
		return update, nil
	}
	if same, err := j.sameStream(ctx); err != nil {
		return "", err
	} else if !same {
		return "", refusal("the target has other messages: they came from another stream of this name" + deleteAdvice)
	}
	if j.before.MayBegin {
		return update, nil
	}
	own := refusal(fmt.Sprintf("the target has other messages: it took its own after sequence %d", j.before.Copied) + deleteAdvice)
	if config := at.Config; len(config.Sources) == 0 && config.SubjectDeleteMarkerTTL == 0 && !config.AllowMsgSchedules {
		return "", own
	}
	// The messages that the target derived by itself have other times and sequences than those of
	// the source. Only a new copy can replace them.
	return replace, j.target.Read(ctx, at, j.before.Copied+1, func(m *migrateapi.Message) error {
		for _, key := range []string{server.JSStreamSource, server.JSMarkerReason, server.JSScheduler} {
			if header.Index(m.Header, key) >= 0 {
				return nil
			}
		}
		return own
	})
}

// sameStream reports whether an earlier run copied this very stream. A message that both sides have
// decides. Without one, the creation time does.
func (j *job) sameStream(ctx context.Context) (bool, error) {
	if j.before.Copied > j.info.State.LastSeq && j.info.Config.Mirror == nil { // a mirror may be ahead
		return false, nil
	}
	for _, seq := range []uint64{j.before.Copied, max(j.before.Stream.State.FirstSeq, j.info.State.FirstSeq)} {
		ours, theirs, err := j.messagesAt(ctx, seq)
		if err != nil {
			return false, err
		}
		if ours != nil && theirs != nil && ours.Seq == theirs.Seq && ours.Seq <= j.before.Copied {
			return sameContent(ours, theirs) && (ours.Timestamp == theirs.Timestamp || j.sameCreation()), nil
		}
	}
	return j.sameCreation(), nil
}

func (j *job) sameCreation() bool {
	return j.info.Created.IsZero() || j.info.Created.Equal(j.before.Stream.Created)
}

// checkConsumers refuses a stream whose consumers at the target have made progress that the run
// would undo.
func (j *job) checkConsumers(ctx context.Context) error {
	if durables, ok := j.source.(DurableSource); ok {
		reason, err := durables.CheckDurables(ctx, j.name)
		if reason != "" {
			return refusal(reason)
		}
		if err != nil {
			return err
		}
	}
	consumers, err := j.target.Consumers(ctx, j.name)
	if err != nil {
		return fmt.Errorf("at the target: %w", err)
	}
	for _, ours := range consumers {
		theirs := findConsumer(j.consumers, ours.Name)
		switch {
		case theirs != nil && ours.AckFloor.Last != nil && ours.AckFloor.Stream > theirs.AckFloor.Stream:
			return refusal(fmt.Sprintf("the consumer %q is in use at the target, and ahead of the source; to set it back, delete it at the target", ours.Name))
		case theirs == nil && j.action == replace && ours.Config.Durable != "" && !slices.Contains(j.before.Consumers, ours.Name):
			return refusal(fmt.Sprintf("the stream must be copied again, but the consumer %q exists only at the target", ours.Name) + deleteAdvice)
		}
	}
	return nil
}

func findConsumer(consumers []*server.ConsumerInfo, name string) *server.ConsumerInfo {
	if at := slices.IndexFunc(consumers, func(c *server.ConsumerInfo) bool { return c.Name == name }); at >= 0 {
		return consumers[at]
	}
	return nil
}

// stages links each job to its origins, and groups the jobs so that origins come first. Streams that
// source each other are in the last group.
func stages(jobs []*job) (groups [][]*job) {
	byName := make(map[string]*job, len(jobs))
	for _, j := range jobs {
		byName[j.name] = j
	}
	for _, j := range jobs {
		if j.info == nil {
			continue
		}
		for _, origin := range append(slices.Clone(j.info.Config.Sources), j.info.Config.Mirror) {
			if origin != nil && origin.External == nil && byName[origin.Name] != nil {
				j.origins = append(j.origins, byName[origin.Name])
			}
		}
	}
	placed := make(map[*job]bool)
	for len(jobs) > 0 {
		var ready, waiting []*job
		for _, j := range jobs {
			if slices.ContainsFunc(j.origins, func(origin *job) bool { return !placed[origin] }) {
				waiting = append(waiting, j)
			} else {
				ready = append(ready, j)
			}
		}
		if len(ready) == 0 {
			ready, waiting = waiting, nil
		}
		for _, j := range ready {
			placed[j] = true
		}
		groups, jobs = append(groups, ready), waiting
	}
	return groups
}

// followOrigins adapts the plan to those of the origins. A stream would fetch what is added to its
// origins by itself, and a stream whose origin was left out would fetch from the wrong stream.
func (j *job) followOrigins() {
	for _, origin := range j.origins {
		switch {
		case j.err != nil:
		case origin.err != nil:
			j.err = refusal(fmt.Sprintf("its origin %q was not migrated", origin.name))
		case j.action == keep && origin.action != keep:
			j.action = update
		}
	}
}
