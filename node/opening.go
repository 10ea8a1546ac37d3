package node

import (
	"fmt"
	"log/slog"
	"time"

	"holdfast/node/internal/admin"
	"holdfast/node/internal/host"
)

const (
	// The first log line about a store's check comes after firstProgressDelay, and further lines
	// come every progressInterval.
	firstProgressDelay = time.Second
	progressInterval   = 5 * time.Second
)

// openProgress reports the opening of a store to the monitor, systemd and the log. The check of
// a store reads every used page once, so it takes a while for a large store, above all outside
// the page cache.
//
// The goroutine that opens the store owns the openProgress: first Start, then the loop, and the
// writer when it checks a store again after a commit that ran out of space.
type openProgress struct {
	board  *admin.Board
	notify *host.Notifier
	logger *slog.Logger

	began, loggedAt time.Time
	done            int64
}

// checking reports that done of total bytes are checked. It also feeds the watchdog, because the
// loop is blocked while a store opens.
func (p *openProgress) checking(done, total int64) {
	now := time.Now()
	if done <= p.done || p.began.IsZero() { // another store
		p.began, p.loggedAt = now, now.Add(firstProgressDelay-progressInterval)
	}
	p.done = done
	p.notify.Alive()
	percent := done * 100 / max(total, 1)
	state := fmt.Sprintf("the store is being checked, %d %% of %d MB", percent, total>>20)
	p.board.PublishStartStep(state)
	p.notify.Waiting(state)
	if now.Sub(p.loggedAt) >= progressInterval {
		p.loggedAt = now
		p.logger.Info("checking the store before it is used", "percent", percent, "bytes", done, "total", total)
	}
}

// reading reports that the state and the log's tail are being read from a checked store.
func (p *openProgress) reading() {
	p.notify.Alive()
	state := "the store is being read"
	p.board.PublishStartStep(state)
	p.notify.Waiting(state)
}
