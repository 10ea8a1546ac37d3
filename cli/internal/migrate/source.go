package migrate

import (
	"context"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/internal/migrateapi"
)

// Source is the system that a migration reads. Its methods are called concurrently, for different
// streams. [jsclient.Client] documents them.
//
// A source may leave out a stream's creation time, and the bytes and times of its state.
type Source interface {
	Streams(ctx context.Context) (sorted []string, err error)
	Stream(ctx context.Context, name string) (*server.StreamInfo, error)
	Message(ctx context.Context, stream string, seq uint64) (*migrateapi.Message, error)
	Read(ctx context.Context, info *server.StreamInfo, first uint64, emit jsclient.Emit) error
	Gaps(ctx context.Context, info *server.StreamInfo, last uint64, emit func(first, last uint64) error) error
	Consumers(ctx context.Context, stream string) ([]*server.ConsumerInfo, error)
	ConsumerStates(ctx context.Context, stream string, names []string) (map[string]*server.ConsumerState, error)
}

// DurableSource is a Source with subscriptions that do not become JetStream consumers. It copies
// and compares them itself.
type DurableSource interface {
	Source
	// CheckDurables returns the reason why the target's subscriptions must not be replaced, or "".
	CheckDurables(ctx context.Context, stream string) (refusal string, err error)
	// CopyDurables is called when the stream is complete at the target.
	CopyDurables(ctx context.Context, stream string) error
	// CompareDurables counts the subscriptions of both sides, and describes their differences.
	CompareDurables(ctx context.Context, stream string) (source, target int, differences []string, err error)
}
