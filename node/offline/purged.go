package offline

import (
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// clockMargin is how far this machine's clock may be ahead of the cluster's.
const clockMargin = time.Minute

// dropRecentID removes a message ID that the stream may still know, because a purge leaves the IDs in the duplicate window.
func (t *target) dropRecentID(line *Line, m *nats.Msg) {
	if line.Time != nil && time.Since(*line.Time) < t.config.Duplicates+clockMargin {
		m.Header.Del(server.JSMsgId)
	}
}

// findCopied counts a message that a source or a mirror has brought. These keep their positions, so a removed one is missing.
func (i *importer) findCopied(t *target, line *Line, m *nats.Msg) (err error) {
	var stored *server.StoredMsg
	if line.Sequence != 0 {
		stored, err = i.get(t.name, server.JSApiMsgGetRequest{Seq: line.Sequence})
	}
	switch {
	case err != nil:
		return fmt.Errorf("stream %s: read the stored messages: %w", line.Stream, err)
	case stored != nil && t.matches(stored, m):
		t.kept++
	default:
		t.lose("they were copied from another stream, and neither a source nor a mirror copies a message twice; to get those that the origin " +
			"still has, create a new stream with the same sources or mirror; keep the export, which has them all")
	}
	return nil
}
