package natsstore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/migrate/jsclient"
)

// Store is an open copy of a store. It describes streams and consumers as the original does.
type Store struct {
	*jsclient.Client
	directory string
	server    *server.Server
	log       warnings
	streams   map[string]*stream
	broken    map[string]error // by the name of the stream's directory
}

// Open copies and opens the streams at a path: a store_dir, its directory jetstream, one account's
// directory in that, a backup, or a directory of backups. The account may be empty if only one has
// streams.
func Open(ctx context.Context, path, account string) (*Store, error) {
	backups, streams, err := find(path, account)
	if err != nil {
		return nil, err
	}
	s := &Store{streams: make(map[string]*stream), broken: make(map[string]error)}
	if s.directory, err = os.MkdirTemp("", "holdfast-migrate-"); err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a directory with space for a copy of the store", err)
	}
	if err = s.fill(ctx, backups, streams); err == nil {
		err = s.start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Store) fill(ctx context.Context, backups, streams []string) error {
	staging := filepath.Join(s.directory, "staging")
	for _, backup := range backups {
		err := unpack(ctx, staging, backup)
		if err == nil {
			err = s.add(staging)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", backup, err)
		}
	}
	for _, directory := range streams {
		if err := copyTree(ctx, staging, directory); err != nil {
			return fmt.Errorf("copy the store (TMPDIR chooses where to): %w", err)
		}
		if err := s.add(staging); err != nil {
			s.broken[filepath.Base(directory)] = err
			if err := os.RemoveAll(staging); err != nil {
				return err
			}
		}
	}
	return nil
}

// add moves the copy of a stream to its place.
func (s *Store) add(staging string) error {
	stream, err := readStream(staging)
	if err != nil {
		return err
	}
	if s.streams[stream.Name] != nil {
		return fmt.Errorf("there are two backups of the stream %q; name one of them", stream.Name)
	}
	streams := filepath.Join(s.directory, server.JetStreamStoreDir, server.DEFAULT_GLOBAL_ACCOUNT, "streams")
	if err := errors.Join(stream.freeze(staging, "unused."+strconv.Itoa(len(s.streams))), os.MkdirAll(streams, 0o700)); err != nil {
		return err
	}
	s.streams[stream.Name] = stream
	return os.Rename(staging, filepath.Join(streams, stream.Name))
}

func (s *Store) start(ctx context.Context) (err error) {
	const maxPayload = 64 << 20
	s.server, err = server.NewServer(&server.Options{
		DontListen: true, NoSigs: true, MaxPayload: maxPayload, MaxPending: 4 * maxPayload, WriteDeadline: time.Minute,
		JetStream: true, StoreDir: s.directory, JetStreamMaxStore: 1 << 60, JetStreamMaxMemory: 1 << 30,
	})
	if err != nil {
		return err
	}
	s.server.SetLogger(&s.log, false, false)
	s.server.Start() // returns when the streams are recovered
	if !s.server.ReadyForConnections(jsclient.Timeout) || !s.server.JetStreamEnabled() {
		return fmt.Errorf("the copy of the store does not open: %s", s.log.about(""))
	}
	conn, err := nats.Connect("", nats.InProcessServer(s.server), nats.Timeout(jsclient.Timeout), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	if err != nil {
		return err
	}
	s.Client = jsclient.New(conn)
	return ctx.Err()
}

// Close stops the server and removes the copy.
func (s *Store) Close() error {
	if s.Client != nil {
		s.Conn().Close()
	}
	if s.server != nil {
		s.server.Shutdown()
		s.server.WaitForShutdown()
	}
	return os.RemoveAll(s.directory)
}

// Streams returns the sorted names of the streams, including those that do not open.
func (s *Store) Streams(context.Context) ([]string, error) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(s.streams)), maps.Keys(s.broken))
	slices.Sort(names)
	return slices.Compact(names), nil
}

// Stream describes a stream.
func (s *Store) Stream(ctx context.Context, name string) (*server.StreamInfo, error) {
	if err := s.broken[name]; err != nil {
		return nil, err
	}
	info, err := s.Client.Stream(ctx, name)
	if jsclient.HasCode(err, server.JSStreamNotFoundErr) {
		return nil, fmt.Errorf("the stream does not open: %s", s.log.about(name))
	} else if err != nil {
		return nil, err
	}
	if lost := info.State.Lost; lost != nil && len(lost.Msgs) > 0 {
		return nil, fmt.Errorf("%d messages of the stream are corrupt; use the store of another server, or start nats-server on a copy to drop them", len(lost.Msgs))
	}
	info.Config, info.Created = s.streams[name].StreamConfig, s.streams[name].Created
	return info, nil
}

// Consumers describes the consumers of a stream.
func (s *Store) Consumers(ctx context.Context, stream string) ([]*server.ConsumerInfo, error) {
	infos, err := s.Client.Consumers(ctx, stream)
	if err != nil {
		return nil, err
	}
	for name, config := range s.streams[stream].consumers {
		if at := slices.IndexFunc(infos, func(info *server.ConsumerInfo) bool { return info.Name == name }); at >= 0 {
			infos[at].Config.Replicas, infos[at].Config.InactiveThreshold = config.Replicas, config.InactiveThreshold
		} else if config.Durable != "" && !config.Sourcing {
			return nil, fmt.Errorf("the consumer %q does not open: %s", name, s.log.about(name))
		}
	}
	return infos, nil
}

// warnings is the server's log. It keeps the first warnings and errors, to explain a failure.
type warnings struct {
	mutex sync.Mutex
	lines []string
}

func (w *warnings) Warnf(format string, v ...any) {
	const maxLines = 1000
	w.mutex.Lock()
	defer w.mutex.Unlock()
	if len(w.lines) < maxLines {
		w.lines = append(w.lines, strings.TrimSpace(fmt.Sprintf(format, v...)))
	}
}

func (w *warnings) Errorf(format string, v ...any) { w.Warnf(format, v...) }
func (w *warnings) Fatalf(format string, v ...any) { w.Warnf(format, v...) }
func (w *warnings) Noticef(string, ...any)         {}
func (w *warnings) Debugf(string, ...any)          {}
func (w *warnings) Tracef(string, ...any)          {}

// about returns the lines that mention a name.
func (w *warnings) about(name string) string {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return strings.Join(slices.DeleteFunc(slices.Clone(w.lines), func(line string) bool { return !strings.Contains(line, name) }), "; ")
}
