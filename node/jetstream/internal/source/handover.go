package source

import (
	"cmp"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// unclaimed is how long a consumer that was made for a feed waits for it: a full disk may
// keep the feed from asking.
const unclaimed = 24 * time.Hour

// KeepForFetchers goes ahead of a change after which a stream forgets what no consumer needs: each
// feed that reads it directly gets a consumer that begins where the feed is. Behind the change
// the feed asks for one of the same name, and so takes it over. If the change is refused, nobody
// does, and the consumer ends.
func (fs *Set) KeepForFetchers(s *machine.Stream, changed *server.StreamConfig) *server.ApiError {
	for _, f := range fs.local[s.Name()] {
		then := *f
		then.remote = &remote{name: f.sourcingName()}
		then.beginLocal(s)
		create := then.sourcingRequest()
		wire.SourceDurably(&create.Config)
		wire.KeepStart(s, &create.Config)
		config, apiErr := machine.NormalizeConsumer(&create.Config, changed, fs.limits, false)
		if apiErr != nil {
			return apiErr
		}
		config.InactiveThreshold = cmp.Or(config.InactiveThreshold, unclaimed)
		fs.batcher.MakeRoom(frontend.CommandOverhead)
		fs.batcher.Builder().CreateConsumer(s.Incarnation(), config, create.Action)
		fs.batcher.NoWaiter()
	}
	return nil
}
