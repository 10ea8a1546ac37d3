package streaming

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/internal/stan/stanmap"
	"holdfast/internal/stan/stanpb"
)

// durable is a durable subscription or a durable queue group at the source.
type durable struct {
	stanmap.Durable
	clients []string // that have it open
}

// describe identifies a durable within its channel.
func describe(d *stanmap.Durable) string {
	if d.QueueGroup != "" {
		return fmt.Sprintf("durable %q of the group %q", d.DurableName, d.QueueGroup)
	}
	return fmt.Sprintf("durable %q of the client %q", d.DurableName, d.ClientID)
}

// sourceDurables returns the durables of a channel by their descriptions. It merges the members of
// a group.
func (s *Source) sourceDurables(ctx context.Context, channel string) (map[string]*durable, error) {
	c, err := s.monitor.channel(ctx, channel)
	if err != nil {
		return nil, err
	}
	all := make(map[string]*durable)
	for _, sub := range c.Subscriptions {
		if !sub.IsDurable {
			continue
		}
		id := stanmap.Durable{ClientID: sub.ClientID, DurableName: sub.DurableName, MaxInflight: sub.MaxInflight, AckWait: sub.AckWait}
		if sub.QueueName != "" {
			id.ClientID = ""
			id.DurableName, id.QueueGroup, _ = strings.Cut(sub.QueueName, ":")
		}
		d := cmp.Or(all[describe(&id)], &durable{Durable: id})
		d.LastSent, d.PendingCount = max(d.LastSent, sub.LastSent), d.PendingCount+sub.PendingCount
		if all[describe(&id)] = d; !sub.IsOffline {
			d.clients = append(d.clients, sub.ClientID)
		}
	}
	return all, nil
}

// importResponse lets jsclient decode a response.
type importResponse struct{ stanmap.ImportResponse }

func (r *importResponse) ToError() error {
	if r.Error == "" {
		return nil
	}
	return errors.New(r.Error)
}

func (s *Source) request(ctx context.Context, request *stanmap.Import) ([]stanmap.Durable, error) {
	var response importResponse
	err := s.target.Request(ctx, stanmap.ImportSubject(s.options.ClusterID), request, &response)
	return response.Durables, err
}

// bothSides returns the durables of a stream's channel at the source and at the target.
func (s *Source) bothSides(ctx context.Context, stream string) (source map[string]*durable, target map[string]*stanmap.Durable, err error) {
	if source, err = s.sourceDurables(ctx, s.channels[stream]); err != nil {
		return nil, nil, fmt.Errorf("at the source: %w", err)
	}
	listed, err := s.request(ctx, &stanmap.Import{Channel: s.channels[stream], List: true})
	if err != nil {
		return nil, nil, fmt.Errorf("at the target: %w", err)
	}
	target = make(map[string]*stanmap.Durable)
	for i := range listed {
		target[describe(&listed[i])] = &listed[i]
	}
	return source, target, nil
}

// CheckDurables refuses a channel with a durable that is further at the target than at the source.
func (s *Source) CheckDurables(ctx context.Context, stream string) (refusal string, err error) {
	source, target, err := s.bothSides(ctx, stream)
	for _, name := range slices.Sorted(maps.Keys(target)) {
		if theirs, ours := source[name], target[name]; theirs != nil &&
			(ours.LastSent > theirs.LastSent || ours.LastSent == theirs.LastSent && ours.PendingCount < theirs.PendingCount && len(theirs.clients) == 0) {
			return "the " + name + " is in use at the target, and ahead of the source; to set it back, unsubscribe it at the target", nil
		}
	}
	return "", err
}

// CompareDurables compares the positions and the numbers of pending messages.
func (s *Source) CompareDurables(ctx context.Context, stream string) (sources, targets int, differences []string, err error) {
	source, target, err := s.bothSides(ctx, stream)
	for name, theirs := range source {
		switch ours := target[name]; {
		case ours == nil:
			differences = append(differences, "only the source has the "+name)
		case !samePlace(ours, &theirs.Durable):
			difference := fmt.Sprintf("%s: last sent %d with %d pending at the source, last sent %d with %d pending at the target",
				name, theirs.LastSent, theirs.PendingCount, ours.LastSent, ours.PendingCount)
			differences = append(differences, difference+"; its clients must be stopped for the last run")
		}
	}
	for name := range target {
		if source[name] == nil {
			differences = append(differences, "only the target has the "+name)
		}
	}
	slices.Sort(differences)
	return len(source), len(target), differences, err
}

// samePlace reports whether a durable has not moved. At one position its pending messages can only
// become fewer, so their number identifies them.
func samePlace(a, b *stanmap.Durable) bool {
	return a.LastSent == b.LastSent && a.PendingCount == b.PendingCount
}

// CopyDurables opens the channel at the target, and makes its durables equal to the source's.
func (s *Source) CopyDurables(ctx context.Context, stream string) error {
	channel := s.channels[stream]
	if _, err := s.request(ctx, &stanmap.Import{Channel: channel}); err != nil {
		return fmt.Errorf("open the channel at the target: %w", err)
	}
	source, target, err := s.bothSides(ctx, stream)
	if err != nil {
		return err
	}
	for name, ours := range target {
		if source[name] == nil {
			if _, err := s.request(ctx, &stanmap.Import{Channel: channel, Durable: *ours, Delete: true}); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	for name, theirs := range source {
		if ours := target[name]; ours != nil && samePlace(ours, &theirs.Durable) {
			continue
		}
		if err := s.copyDurable(ctx, channel, theirs); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (s *Source) copyDurable(ctx context.Context, channel string, d *durable) error {
	copied := d.Durable
	if d.PendingCount > 0 {
		running, err := s.anyRunning(ctx, d)
		switch {
		case err != nil:
			return err
		case running: // its pending messages cannot be seen, so any message may be one
			copied.LastSent = 0
		default:
			if copied.LastSent, copied.Pending, err = s.readPending(ctx, channel, d); err != nil {
				return err
			}
		}
	}
	const seqBytes = 24 // in JSON, with a margin for the rest of the request
	pending, most := copied.Pending, int(max(min(s.options.Target.MaxPayload()/seqBytes, stanmap.MaxImportPending), 1))
	for more := false; !more || len(pending) > 0; more = true {
		n := min(len(pending), most)
		copied.Pending, copied.PendingCount, pending = pending[:n], 0, pending[n:]
		if _, err := s.request(ctx, &stanmap.Import{Channel: channel, Durable: copied, Append: more}); err != nil {
			return err
		}
	}
	return nil
}

// heartbeatWait is how long a client may take to show that it runs. The server itself waits half a
// second before it gives the client's ID to another.
const heartbeatWait = 3 * time.Second

// anyRunning reports whether a client that has the durable open, or that owns it, is running.
func (s *Source) anyRunning(ctx context.Context, d *durable) (bool, error) {
	for _, id := range append(slices.Clone(d.clients), d.ClientID) {
		if id == "" {
			continue
		}
		inbox, err := s.monitor.heartbeatInbox(ctx, id)
		if err != nil {
			return false, err
		}
		if inbox == "" {
			continue
		}
		if _, err = s.options.From.Request(inbox, nil, heartbeatWait); !errors.Is(err, nats.ErrNoResponders) && !errors.Is(err, nats.ErrTimeout) {
			return err == nil, err
		}
	}
	return false, nil
}

// settleWait is how long readPending waits for a delivery before it looks at the monitor again.
const settleWait = 2 * time.Second

// readPending resumes a durable whose clients are not running. With a window of one message, the
// server sends the pending messages and no new one. Only if the limits have dropped all pending
// messages does one new message come, which is pending from then on.
func (s *Source) readPending(ctx context.Context, channel string, d *durable) (lastSent uint64, pending []uint64, err error) {
	s.resuming.Lock()
	defer s.resuming.Unlock()
	// Connecting with the ID of a client that died closes that client, as its restart would.
	for _, id := range d.clients {
		session, err := connect(&s.options, id)
		if err == nil {
			err = session.close()
		}
		if err != nil {
			return 0, nil, err
		}
	}
	session := s.session
	if d.QueueGroup == "" {
		if session, err = connect(&s.options, d.ClientID); err != nil {
			return 0, nil, err
		}
		defer func() { err = errors.Join(err, session.close()) }()
	}
	resumed, err := session.subscribe(stanpb.SubscriptionRequest{Subject: channel, QGroup: d.QueueGroup, DurableName: d.DurableName, MaxInFlight: 1, AckWaitInSecs: int32(d.AckWait)})
	if err != nil {
		return 0, nil, err
	}
	defer func() { err = errors.Join(err, resumed.close()) }()
	seen, now := make(map[uint64]bool), &d.Durable
	for progressed := time.Now(); len(seen) < now.PendingCount; {
		m, err := resumed.next(ctx, settleWait)
		switch {
		case err == nil && !seen[m.Sequence]:
			seen[m.Sequence], progressed = true, time.Now()
			continue
		case ctx.Err() != nil:
			return 0, nil, ctx.Err()
		case time.Since(progressed) > jsclient.Timeout:
			return 0, nil, errSilent
		case time.Since(progressed) < settleWait:
			continue
		}
		all, err := s.sourceDurables(ctx, channel)
		if err != nil {
			return 0, nil, err
		}
		now = &cmp.Or(all[describe(now)], d).Durable
	}
	pending = slices.Sorted(maps.Keys(seen))
	return slices.Max(append(pending, now.LastSent)), pending, nil
}
