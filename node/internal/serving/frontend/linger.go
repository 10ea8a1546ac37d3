package frontend

import "time"

// The open batch waits for more publishes for at most baseLinger, plus lingerPerResponse for each
// response that was just sent. The server writes these one after the other, and many publishers
// need several milliseconds before even the first of them is back.
const (
	baseLinger        = 2 * time.Millisecond
	lingerPerResponse = 100 * time.Microsecond
	maxLinger         = 20 * time.Millisecond
)

// maxSkippedLingers bounds how many batches go without a wait before one tries it again.
const maxSkippedLingers = 256

// linger keeps the open batch open for a moment after the previous batch was applied.
//
// Without it, publishers that wait for each acknowledgement split into two groups: one is in the
// log while the other waits in the open batch. Every message then waits for two commits, and every
// commit carries half of what it could, or a single message if all were answered together. The
// publishers that just got a response will publish again at once, so the batch waits for them, for
// at most half the duration of the last commit. A lone publisher never
// waits, because its message is the only one that the batch expects.
//
// Publishers that follow a clock do not come back, and the wait only delays their messages. So after a
// wait in vain some batches go without one, and their number doubles with each further one.
type linger struct {
	want     int   // the wait ends when the open batch has this many commands; 0 for no wait
	answered int   // how many of these are still to come at the start of the wait
	until    int64 // the log's time at which the wait ends in any case
	skip     int   // so many further batches do not wait
	skipped  int   // how many did not wait after the last wait in vain
}

// begin starts the wait for so many answered publishers, while the open batch has so many commands.
func (l *linger) begin(answered, commands int, commit time.Duration, now int64) {
	if l.skip > 0 {
		l.skip--
		return
	}
	wait := min(commit/2, baseLinger+time.Duration(answered)*lingerPerResponse, maxLinger)
	l.want, l.answered, l.until = answered+commands, answered, now+int64(wait)
}

// waits reports whether an open batch with that many commands should stay open.
func (l *linger) waits(commands int, now int64) bool {
	return commands > 0 && commands < l.want && now < l.until
}

// end takes note that the open batch is closed with so many commands.
func (l *linger) end(commands int, now int64) {
	missing, delayed := l.want-commands, l.want-l.answered
	switch {
	case l.answered == 0: // there was no wait
	case missing <= 0 && now < l.until:
		l.skipped /= 2
	case now >= l.until && delayed > 0 && 2*missing >= l.answered:
		l.skipped = min(2*l.skipped+1, maxSkippedLingers)
		l.skip = l.skipped
	}
	l.want, l.answered, l.until = 0, 0, 0
}
