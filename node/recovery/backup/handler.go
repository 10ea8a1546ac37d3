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

	"holdfast/protocol"
	"holdfast/wal"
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
	// Select is wal.Export.Select, and Store is the store of that export. Only a directory needs them.
	Select func(first, last uint64)
	Store  *wal.Store
	// Split is wal.Export.Split. LogTime is the log's clock, and DateOffset makes a date of it; both are in
	// nanoseconds. Only a Series needs them.
	Split               func() *wal.Export
	LogTime, DateOffset int64
	// Erasures is the number of messages that clients have erased. The store lacks the first FinishedErasures of them.
	Erasures, FinishedErasures uint64
	// LastIndex returns the index of the store's newest entry, which shows whether clients publish.
	LastIndex func() uint64
	// Release lets the member free space again.
	Release func()
	// Sent is called when the backup counts; see outcome.go. It may be nil.
	Sent func()
	// Foundings are those of the log.
	Foundings []protocol.Founding
	// Lacks is called with an earlier backup of this history whose last entry the log does not have. It may be nil.
	Lacks func(earlier Header, lineage protocol.Lineage)
}

// Source waits for a snapshot that holds everything acknowledged before the call. It calls abort if
// the member takes the snapshot back.
type Source func(ctx context.Context, abort func(cause error)) (*Snapshot, error)

// Handler sends backups over HTTP.
type Handler struct {
	source Source
	logger *slog.Logger
	pace   *pace

	outcomes outcomes

	stallTimeout, graceTime time.Duration
	partBytes               int64
}

// NewHandler returns the handler for Path. The caller restricts who may use it.
func NewHandler(source Source, logger *slog.Logger) *Handler {
	return &Handler{source: source, logger: logger, pace: newPace(), stallTimeout: stallTimeout, graceTime: graceTime, partBytes: defaultPartBytes}
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	base, err := readBase(w, r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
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
	if err := checkCluster(snapshot, base); err != nil {
		h.logger.Warn("backup refused", "error", err)
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	if query := r.URL.Query(); query.Has(tipParameter) {
		if err := snapshot.compareTip(query.Get(tipParameter)); err != nil {
			h.logger.Warn("backup refused", "error", err)
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
	}
	id := r.URL.Query().Get("id")
	if id != "" { // the outcome may arrive before this handler has returned
		h.outcomes.await(id, snapshot.Sent)
	}
	began, index := time.Now(), snapshot.Header.Index
	h.logger.Info("backup started", "index", index, "bytes", snapshot.Header.Bytes)
	w.Header().Set("Content-Type", "application/octet-stream")
	out := &response{to: w, control: control, stall: h.stallTimeout, budget: h.graceTime}
	s := &sending{ctx: ctx, out: out, snapshot: snapshot, encoder: newEncoder(), pace: h.pace, load: newLoad(snapshot.LastIndex, began)}
	body := func() error { return s.chunks(func([]byte) {}) }
	if r.Method == http.MethodPost {
		body = (&increment{sending: s, plan: snapshot.planAfter(base, h.partBytes), next: 1}).send
	}
	if err := s.enclose(body); err != nil {
		h.logger.Warn("backup aborted", "index", index, "sent", out.sent, "error", err)
		panic(http.ErrAbortHandler) // breaks the connection, so that any HTTP client sees the failure
	}
	if id == "" && snapshot.Sent != nil {
		snapshot.Sent()
	}
	h.logger.Info("backup sent", "index", index, "bytes", out.sent, "took", time.Since(began).Round(time.Millisecond))
}

// sending is the response to one request.
type sending struct {
	ctx      context.Context
	out      interface{ write(block []byte) error }
	snapshot *Snapshot
	encoder  *encoder
	pace     *pace
	load     *load
}

// enclose sends the header, lets body send its blocks, and sends the end.
func (s *sending) enclose(body func() error) error {
	if err := s.out.write(s.encoder.start(s.snapshot.Header)); err != nil {
		return err
	}
	if err := body(); err != nil {
		return err
	}
	return s.out.write(s.encoder.block(kindEnd, nil))
}

// chunks sends the snapshot's chunks up to its end, and shows each to see.
func (s *sending) chunks(see func(chunk []byte)) error {
	for done := false; !done; {
		var block []byte
		err := s.paced(func() (err error) {
			var chunk []byte
			if chunk, done, err = s.snapshot.Next(chunkBytes); err == nil {
				see(chunk)
				block = s.encoder.chunk(chunk)
			}
			return err
		})
		if err == nil {
			err = s.out.write(block)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// paced does one step of work on the store, and tells the reader if that fails.
func (s *sending) paced(work func() error) error {
	err := s.pace.run(s.ctx, s.load, work)
	if err == nil {
		return nil
	}
	if err = cmp.Or(context.Cause(s.ctx), err); errors.Is(err, context.Canceled) {
		return errors.New("the reader closed the connection")
	}
	_ = s.out.write(s.encoder.block(kindAbort, []byte(err.Error()))) // the log has the cause in any case
	return err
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
