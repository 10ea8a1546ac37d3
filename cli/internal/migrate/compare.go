package migrate

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/migrateapi"
)

// comparison is the outcome of comparing one stream. A stored message never changes, so it compares
// the counts, the sizes and a sample of the messages, and does not read all of them again.
type comparison struct {
	source, target                   *server.StreamInfo
	sourceConsumers, targetConsumers int
	differences, notes               []string
	// moved says that the source has changed since the plan.
	moved bool
	// expiring says that one side has already removed expired messages that the other still has.
	expiring bool
}

func (c *comparison) check(what string, source, target any) {
	if source != target {
		c.differences = append(c.differences, fmt.Sprintf("%s: %v at the source, %v at the target", what, source, target))
	}
}

func (j *job) compare(ctx context.Context) (*comparison, error) {
	source, err := j.source.Stream(ctx, j.name)
	if err != nil {
		return nil, fmt.Errorf("at the source: %w", err)
	}
	state, err := j.target.state(ctx, migrateapi.Inspect, source)
	if err != nil {
		return nil, fmt.Errorf("at the target: %w", err)
	}
	c := &comparison{source: source, target: state.Stream, moved: source.State.LastSeq != j.info.State.LastSeq}
	if c.target == nil {
		c.target, c.differences = &server.StreamInfo{}, []string{"the target does not have the stream"}
		return c, nil
	}
	if _, ok := j.source.(DurableSource); ok { // the target's configuration file sets the limits of channels
		c.check("subjects", fmt.Sprint(source.Config.Subjects), fmt.Sprint(c.target.Config.Subjects))
	} else {
		c.compareConfigs("", source.Config, c.target.Config)
	}
	c.compareStates(state.Now)
	if len(c.differences) == 0 {
		if err := j.compareSamples(ctx, c); err != nil {
			return nil, err
		}
	}
	return c, j.compareConsumers(ctx, c, state.Consumers)
}

// expirySlack covers the differences between the clocks, and between the moments of expiry.
const expirySlack = 2 * time.Second

func (c *comparison) compareStates(now time.Time) {
	source, target := &c.source.State, &c.target.State
	// A mirror that starts passes over the sequences that its origin has removed.
	if c.source.Config.Mirror == nil || source.LastSeq > target.LastSeq || source.Msgs != target.Msgs {
		c.check("last sequence", source.LastSeq, target.LastSeq)
	}
	if age := c.source.Config.MaxAge; age > 0 && source.FirstSeq != target.FirstSeq {
		fuller, other := source, target
		if target.FirstSeq < source.FirstSeq {
			fuller, other = target, source
		}
		// The other side must have lost nothing but expired messages at its front. The time of the
		// last of those is unknown here; compareSamples checks it.
		if c.expiring = fuller.Msgs > other.Msgs && fuller.Msgs-other.Msgs <= other.FirstSeq-fuller.FirstSeq &&
			fuller.FirstTime.Add(age-expirySlack).Before(now); c.expiring {
			return
		}
	}
	c.check("messages", source.Msgs, target.Msgs)
	if source.Msgs > 0 && target.Msgs > 0 {
		c.check("first sequence", source.FirstSeq, target.FirstSeq)
	}
	if source.Bytes > 0 && source.Msgs == target.Msgs {
		c.check("bytes", source.Bytes, target.Bytes)
	}
}

// samples is how many messages of a stream are compared byte by byte.
const samples = 16

func (j *job) compareSamples(ctx context.Context, c *comparison) error {
	source, target := &c.source.State, &c.target.State
	first, last := max(source.FirstSeq, target.FirstSeq, 1), source.LastSeq
	expired := func(m *migrateapi.Message) bool {
		age := c.source.Config.MaxAge
		return age > 0 && time.Since(time.Unix(0, m.Timestamp)) > age-expirySlack
	}
	var seqs []uint64
	if c.expiring {
		seqs = append(seqs, first-1)
	}
	for i := uint64(0); i < samples && first <= last; i++ {
		seqs = append(seqs, first+uint64(float64(last-first)*float64(i)/samples))
	}
	for _, seq := range slices.Compact(append(seqs, last)) {
		ours, theirs, err := j.messagesAt(ctx, seq)
		if err != nil {
			return err
		}
		earlier, side := theirs, "source"
		if theirs == nil || ours != nil && ours.Seq < theirs.Seq {
			earlier, side = ours, "target"
		}
		switch {
		case earlier == nil || earlier.Seq > last:
		case ours == nil || theirs == nil || ours.Seq != theirs.Seq:
			if !expired(earlier) {
				c.differences = append(c.differences, fmt.Sprintf("only the %s has message %d", side, earlier.Seq))
				return nil
			}
		case !sameContent(ours, theirs):
			c.differences = append(c.differences, fmt.Sprintf("message %d has another subject, header or payload at the target", ours.Seq))
			return nil
		case ours.Timestamp != theirs.Timestamp && len(c.notes) == 0:
			c.notes = append(c.notes, fmt.Sprintf("the time of message %d was adjusted by %v, because Holdfast stores no times that fall or lie in the future",
				ours.Seq, time.Duration(ours.Timestamp-theirs.Timestamp)))
		}
	}
	return nil
}

// messagesAt returns the first message at or after a sequence, of the target and of the source.
func (j *job) messagesAt(ctx context.Context, seq uint64) (ours, theirs *migrateapi.Message, err error) {
	if ours, err = j.target.Message(ctx, j.name, seq); err != nil {
		return nil, nil, fmt.Errorf("at the target: %w", err)
	}
	if theirs, err = j.source.Message(ctx, j.name, seq); err != nil {
		return nil, nil, fmt.Errorf("at the source: %w", err)
	}
	return ours, theirs, nil
}

func sameContent(a, b *migrateapi.Message) bool {
	return bytes.Equal(a.Subject, b.Subject) && bytes.Equal(a.Header, b.Header) && bytes.Equal(a.Payload, b.Payload)
}

// compareConsumers ignores consumers that were created at the target. Migrated names the others.
func (j *job) compareConsumers(ctx context.Context, c *comparison, migrated []string) error {
	if durables, ok := j.source.(DurableSource); ok {
		source, target, differences, err := durables.CompareDurables(ctx, j.name)
		c.sourceConsumers, c.targetConsumers, c.differences = source, target, append(c.differences, differences...)
		return err
	}
	sources, err := j.source.Consumers(ctx, j.name)
	if err != nil {
		return fmt.Errorf("at the source: %w", err)
	}
	targets, err := j.target.Consumers(ctx, j.name)
	if err != nil {
		return fmt.Errorf("at the target: %w", err)
	}
	c.sourceConsumers, c.targetConsumers = len(sources), len(targets)
	c.moved = c.moved || !slices.EqualFunc(sources, j.consumers, samePosition)
	for _, ours := range targets {
		if findConsumer(sources, ours.Name) == nil && ours.Config.Durable != "" && slices.Contains(migrated, ours.Name) {
			c.differences = append(c.differences, fmt.Sprintf("only the target has the consumer %q", ours.Name))
		}
	}
	for _, theirs := range sources {
		ours := findConsumer(targets, theirs.Name)
		if ours == nil {
			c.differences = append(c.differences, fmt.Sprintf("only the source has the consumer %q", theirs.Name))
			continue
		}
		if err := j.compareConsumer(ctx, c, theirs, ours); err != nil {
			return err
		}
	}
	return nil
}

func (j *job) compareConsumer(ctx context.Context, c *comparison, source, target *server.ConsumerInfo) error {
	name := fmt.Sprintf("consumer %q: ", source.Name)
	c.compareConfigs(name, source.Config, target.Config)
	c.check(name+"deliveries", source.Delivered.Consumer, target.Delivered.Consumer)
	if notStarted(source, &c.source.State) {
		return nil
	}
	// All positions before the first message are the same.
	start := max(c.source.State.FirstSeq, c.target.State.FirstSeq, 1) - 1
	reached := func(info *server.ConsumerInfo) uint64 {
		return min(max(info.Delivered.Stream, start), c.source.State.LastSeq)
	}
	if mayHaveWaiting(source) && reached(target) < reached(source) && reached(target) >= source.AckFloor.Stream {
		return nil // it was rewound
	}
	c.check(name+"last delivered sequence", reached(source), reached(target))
	if surplus := source.NumAckPending - target.NumAckPending; surplus > 0 && target.AckFloor.Last == nil {
		// The source may still count messages that the stream has removed.
		removed := source.Delivered.Stream - min(source.AckFloor.Stream, source.Delivered.Stream)
		request := migrateapi.SequencesRequest{First: source.AckFloor.Stream + 1, Last: source.Delivered.Stream}
		if err := j.target.eachSequence(ctx, j.name, request, func(uint64) { removed-- }); err != nil || removed >= uint64(surplus) {
			return err
		}
	}
	if !c.expiring {
		c.check(name+"unacknowledged messages", source.NumAckPending, target.NumAckPending)
	}
	return nil
}

// defaulted are the settings that the target fills in, and that an older source may leave out.
var defaulted = []string{
	"max_msgs", "max_bytes", "max_msgs_per_subject", "max_msg_size", "max_consumers", "duplicate_window", "subjects", "num_replicas",
	"republish.src", "ack_wait", "max_deliver", "max_ack_pending", "max_waiting", "max_batch", "inactive_threshold",
}

// compareConfigs compares two configurations by their JSON fields.
func (c *comparison) compareConfigs(of string, source, target any) {
	theirs, ours := settings(source), settings(target)
	keys := slices.AppendSeq(slices.Collect(maps.Keys(theirs)), maps.Keys(ours))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if theirs[key] != "" || !slices.Contains(defaulted, key) {
			c.check(of+"setting "+key, cmp.Or(theirs[key], "unset"), cmp.Or(ours[key], "unset"))
		}
	}
}

// settings returns the fields of a configuration that are set, as JSON by their path. It leaves out
// the metadata that servers add.
func settings(config any) map[string]string {
	all := make(map[string]string)
	var add func(path string, value json.RawMessage)
	add = func(path string, value json.RawMessage) {
		var fields map[string]json.RawMessage
		if json.Unmarshal(value, &fields) == nil {
			for key, field := range fields {
				add(strings.TrimPrefix(path+"."+key, "."), field)
			}
		} else if !strings.HasPrefix(path, "metadata._nats.") && !slices.Contains([]string{"0", "false", `""`, "[]", `"0001-01-01T00:00:00Z"`}, string(value)) {
			all[path] = string(value)
		}
	}
	encoded, _ := json.Marshal(config) // it was decoded from JSON
	add("", encoded)
	return all
}
