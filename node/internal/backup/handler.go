package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"time"
)

// Path is the monitor's route for a backup.
const Path = "/backup"

const (
	chunkBytes = 512 << 10
	// A node frees no space during a backup. So it waits at most stallTimeout for its reader at a
	// time, and in all for graceTime plus the time that the bytes take at slowestRate.
	stallTimeout = time.Minute
	graceTime    = 5 * time.Minute
	slowestRate  = 128 << 10 // bytes per second
)

// Snapshot is a member's state as of one log index.
type Snapshot struct {
	Header Header
	// Next is wal.Export.Next.
	Next func(maxBytes int) (chunk []byte, done bool, err error)
	// LastIndex returns the index of the store's newest entry, which shows whether clients publish.
	LastIndex func() uint64
	// Release lets the member free space again.
	Release func()
	// Sent is called when the reader has been sent the whole backup. It may be nil.
	Sent func()
}

// Source waits for a snapshot that holds everything acknowledged before the call. It calls abort if
// the member takes the snapshot back.
type Source func(ctx context.Context, abort func(cause error)) (*Snapshot, error)

// Handler sends backups over HTTP.
type Handler struct {
	source Source
	logger *slog.Logger
	pace   *pace

	stallTimeout, graceTime time.Duration
}

// NewHandler returns the handler for Path. The caller restricts who may use it.
func NewHandler(source Source, logger *slog.Logger) *Handler {
	return &Handler{source: source, logger: logger, pace: newPace(), stallTimeout: stallTimeout, graceTime: graceTime}
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// The server's own timeouts are for short requests. A failure here shows at the next write.
	control := http.NewResponseController(w)
	_, _ = control.SetReadDeadline(time.Time{}), control.SetWriteDeadline(time.Time{})
	ctx, abort := context.WithCancelCause(r.Context())
	defer abort(nil)
	snapshot, err := h.source(ctx, abort)
	if err != nil {
		h.logger.Warn("backup refused", "error", err)
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer snapshot.Release()
	began, index := time.Now(), snapshot.Header.Index
	h.logger.Info("backup started", "index", index, "bytes", snapshot.Header.Bytes)
	w.Header().Set("Content-Type", "application/octet-stream")
	out := &response{to: w, control: control, stall: h.stallTimeout, budget: h.graceTime}
	if err := h.send(ctx, out, snapshot); err != nil {
		h.logger.Warn("backup aborted", "index", index, "sent", out.sent, "error", err)
		panic(http.ErrAbortHandler) // breaks the connection, so that any HTTP client sees the failure
	}
	if snapshot.Sent != nil {
		snapshot.Sent()
	}
	h.logger.Info("backup sent", "index", index, "bytes", out.sent, "took", time.Since(began).Round(time.Millisecond))
}

func (h *Handler) send(ctx context.Context, out *response, snapshot *Snapshot) error {
	e, load := newEncoder(), newLoad(snapshot.LastIndex, time.Now())
	if err := out.write(e.start(snapshot.Header)); err != nil {
		return err
	}
	for done := false; !done; {
		var block []byte
		err := h.pace.run(ctx, load, func() (err error) {
			var chunk []byte
			if chunk, done, err = snapshot.Next(chunkBytes); err == nil {
				block = e.chunk(chunk)
			}
			return err
		})
		if err != nil {
			if err = cmp.Or(context.Cause(ctx), err); errors.Is(err, context.Canceled) {
				return errors.New("the reader closed the connection")
			}
			_ = out.write(e.block(kindAbort, []byte(err.Error()))) // the log has the cause in any case
			return err
		}
		if err := out.write(block); err != nil {
			return err
		}
	}
	return out.write(e.block(kindEnd, nil))
}

// response writes to a reader that must keep up.
type response struct {
	to      http.ResponseWriter
	control *http.ResponseController
	stall   time.Duration
	budget  time.Duration // how long the reader may still keep the node waiting
	sent    int64
}

func (r *response) write(data []byte) error {
	began := time.Now()
	r.budget += time.Duration(len(data)) * time.Second / slowestRate
	err := r.control.SetWriteDeadline(began.Add(min(r.stall, r.budget)))
	if err == nil {
		_, err = r.to.Write(data)
	}
	if err == nil {
		err = r.control.Flush()
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("the reader stalled for %s, or takes less than %d KiB/s", r.stall, slowestRate>>10)
	}
	r.budget -= time.Since(began)
	r.sent += int64(len(data))
	return err
}
