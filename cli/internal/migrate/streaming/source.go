package streaming

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nuid"

	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/internal/stan/stanmap"
	"holdfast/internal/stan/stanpb"
)

// Options name the two sides. The caller closes the connections.
type Options struct {
	From, Target   *nats.Conn
	ClusterID      string   // at both sides, because the clients name it
	DiscoverPrefix string   // at the source
	Monitors       []string // URLs of the source's servers
}

// Source is a NATS Streaming cluster. It implements migrate.DurableSource.
type Source struct {
	options  Options
	target   *jsclient.Client
	monitor  *monitor
	settings *stanmap.Settings
	session  *session
	// stalls counts the reads that broke off. Each halves the window of the next.
	stalls atomic.Uint32
	// resuming is held while a client ID of an application is in use.
	resuming sync.Mutex

	// privateChannels is the target's setting for new channels.
	privateChannels bool

	// Only Streams writes these, and no other call runs then.
	channels map[string]string // by stream
	private  map[string]bool   // by channel, if its stream at the target has a subject
}

// Open checks both sides and connects to the source.
func Open(ctx context.Context, o Options) (*Source, error) {
	s := &Source{options: o, target: jsclient.New(o.Target)}
	client, err := newHTTPClient(&o.From.Opts)
	if err != nil {
		return nil, err
	}
	if s.monitor, err = findMonitor(ctx, client, o.Monitors, o.ClusterID); err == nil {
		s.settings, err = s.monitor.settings(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("read the monitor of NATS Streaming (--stan-monitor): %w", err)
	}
	var target importResponse
	if err := s.target.Request(ctx, stanmap.ImportSubject(o.ClusterID), &stanmap.Import{Describe: true}, &target); err != nil {
		return nil, fmt.Errorf("the target does not serve the NATS Streaming cluster %q to this user; give its nodes a [stan] table with that cluster_id: %w", o.ClusterID, err)
	}
	s.privateChannels = target.PrivateChannels
	if s.session, err = connect(&o, "holdfast-migrate-"+nuid.Next()); err != nil {
		return nil, fmt.Errorf("connect to the NATS Streaming cluster %q: %w", o.ClusterID, err)
	}
	return s, nil
}

// Close ends the session at the source.
func (s *Source) Close() error {
	s.monitor.client.CloseIdleConnections()
	return s.session.close()
}

// ReadsFollower reports whether the monitor is that of a follower.
func (s *Source) ReadsFollower() bool { return s.monitor.follower }

// Streams returns the sorted names that the channels' streams have, or will have, at the target.
func (s *Source) Streams(ctx context.Context) ([]string, error) {
	channels, err := s.monitor.channels(ctx)
	if err != nil {
		return nil, err
	}
	existing, err := s.target.Streams(ctx)
	if err != nil {
		return nil, err
	}
	taken, streamOf := make(map[string]bool), make(map[string]string)
	s.private = make(map[string]bool)
	for _, name := range existing {
		info, err := s.target.Stream(ctx, name)
		if err != nil {
			return nil, err
		}
		channel := info.Config.Metadata[stanmap.ChannelKey]
		if taken[name], streamOf[channel] = true, name; len(info.Config.Subjects) > 0 {
			s.private[channel] = slices.Contains(info.Config.Subjects, stanmap.Subject(channel, true))
		}
	}
	for stream, channel := range s.channels { // a name does not change within a run
		taken[stream], streamOf[channel] = true, stream
	}
	s.channels = make(map[string]string)
	for _, channel := range channels {
		name, found := streamOf[channel]
		for n := 1; !found; n++ {
			if name = stanmap.StreamName(channel); n > 1 {
				name = fmt.Sprint(name, "_", n)
			}
			found = !taken[name]
		}
		taken[name], s.channels[name] = true, channel
	}
	return slices.Sorted(maps.Keys(s.channels)), nil
}

// subjectOf returns the subject of a channel's messages at the target. An existing channel keeps its subject.
func (s *Source) subjectOf(channel string) string {
	private, exists := s.private[channel]
	return stanmap.Subject(channel, private || !exists && s.privateChannels)
}

// extraBytes bounds how much more a stream counts for a message than NATS Streaming does.
const extraBytes = 64

// Stream describes a channel.
func (s *Source) Stream(ctx context.Context, name string) (*server.StreamInfo, error) {
	channel := s.channels[name]
	if !stanmap.ValidChannel(channel) {
		return nil, fmt.Errorf("the target does not accept the channel name %q", channel)
	}
	c, err := s.monitor.channel(ctx, channel)
	if err != nil {
		return nil, err
	}
	limits := s.settings.LimitsOf(channel)
	if needed := int64(c.Bytes + c.Msgs*extraBytes); limits.MaxBytes > 0 {
		limits.MaxBytes = max(limits.MaxBytes, needed)
	}
	info := &server.StreamInfo{
		Config: server.StreamConfig{
			Name: name, Subjects: []string{s.subjectOf(channel)}, Metadata: map[string]string{stanmap.ChannelKey: channel},
			Storage: server.FileStorage, MaxMsgs: limits.MaxMsgs, MaxBytes: limits.MaxBytes, MaxAge: limits.MaxAge,
		},
		State: server.StreamState{Msgs: c.Msgs, FirstSeq: c.FirstSeq, LastSeq: c.LastSeq},
	}
	if c.Msgs == 0 {
		info.State.FirstSeq = c.LastSeq + 1
		return info, nil
	}
	// The last message gives the time, and shows whether a follower is behind.
	last, err := s.first(ctx, stanpb.SubscriptionRequest{Subject: channel, StartPosition: stanpb.StartLastReceived})
	if err != nil {
		return nil, err
	}
	if s.monitor.follower && last.Seq > c.LastSeq {
		info.State.Msgs, info.State.LastSeq = c.Msgs+last.Seq-c.LastSeq, last.Seq
	}
	info.State.LastTime = time.Unix(0, last.Timestamp)
	return info, nil
}

// Gaps reports nothing, because a channel has no gaps.
func (s *Source) Gaps(context.Context, *server.StreamInfo, uint64, func(first, last uint64) error) error {
	return nil
}

// Consumers returns none, because durables do not become JetStream consumers.
func (s *Source) Consumers(context.Context, string) ([]*server.ConsumerInfo, error) { return nil, nil }

// ConsumerStates returns none.
func (s *Source) ConsumerStates(context.Context, string, []string) (map[string]*server.ConsumerState, error) {
	return nil, nil
}
