package broker

import (
	"log/slog"
	"slices"
	"strings"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
)

const (
	// repeatPause is the time between two reports that name no new client or cause. A device that is refused for
	// months must not wear out the flash.
	repeatPause = 60 * ticksPerSecond
	// maxReported bounds one report. Further clients are counted without their names.
	maxReported = 256
	// maxDetailBytes bounds the text that a count keeps of a topic.
	maxDetailBytes = 200
	// maxLogLines bounds the lines about devices in one second.
	maxLogLines = 20
)

// reports has the losses and refusals that this host has seen, until it sends them to the log.
type reports struct {
	pending []mqttlog.Reported
	places  map[reportKey]int
	known   map[reportKey]bool // were in the last report
	hasNews bool
	sentAt  uint64
}

type reportKey struct {
	clientID string
	cause    mqttlog.Cause
}

// count notes a message that a connection has lost, or something that it was refused.
func (h *host) count(c *conn, cause mqttlog.Cause, detail string) {
	h.report(c.reported(cause, detail))
}

// outageCause returns a cause that needs feature.OutageCauses, or its substitute below that level.
func (s *shared) outageCause(cause, substitute mqttlog.Cause) mqttlog.Cause {
	if s.Machine.Level() < feature.OutageCauses {
		return substitute
	}
	return cause
}

func (c *conn) reported(cause mqttlog.Cause, detail string) mqttlog.Reported {
	clientID := c.clientID
	if c.terms.isNamedByHost { // the next connection of the device has another
		clientID = ""
	}
	return mqttlog.Reported{ClientID: clientID, User: c.link.Login().User, Cause: cause, Detail: detail, Messages: 1}
}

func (h *host) report(n mqttlog.Reported) {
	if !h.reports.add(n) {
		return
	}
	text := "MQTT client loses messages"
	if n.Cause.IsRefusal() {
		text = "MQTT client is refused"
	}
	h.log(slog.LevelWarn, text, "client", n.ClientID, "user", n.User, "cause", n.Cause.String(), "what", shortened(n.Detail))
}

func shortened(detail string) string {
	if len(detail) <= maxDetailBytes {
		return detail
	}
	return strings.ToValidUTF8(detail[:maxDetailBytes], "")
}

// add reports whether the client or the cause is new.
func (r *reports) add(n mqttlog.Reported) (isNew bool) {
	n.Detail = shortened(n.Detail)
	key := reportKey{n.ClientID, n.Cause}
	if _, listed := r.places[key]; !listed && len(r.pending) >= maxReported {
		n.ClientID, key.clientID = "", ""
	}
	if at, listed := r.places[key]; listed {
		n.Messages += r.pending[at].Messages
		r.pending[at] = n
		return false
	}
	if r.places == nil {
		r.places = map[reportKey]int{}
	}
	r.places[key] = len(r.pending)
	r.pending = append(r.pending, n)
	r.hasNews = r.hasNews || !r.known[key]
	return !r.known[key]
}

// restore takes back a report that has reached no leader.
func (r *reports) restore(counts []mqttlog.Reported) {
	for _, n := range counts {
		r.add(n)
		r.hasNews = true // no leader has seen it
	}
}

// send is called once a second.
func (r *reports) send(h *host) {
	switch {
	case h.hasOutage(): // the counts wait, and go to the next leader at once
	case r.hasNews:
		r.sendNow(h)
	case h.ticks-r.sentAt < repeatPause:
	case len(r.pending) == 0:
		r.known = nil
	default:
		r.sendNow(h)
	}
}

func (r *reports) sendNow(h *host) {
	if len(r.pending) == 0 {
		return
	}
	h.outbox.add(&mqttlog.Command{Kind: mqttlog.Report, From: mqttlog.Connection{Host: h.Host}, Counts: slices.Clone(r.pending)}, nil)
	if !r.hasNews || len(r.known) > maxReported || r.known == nil {
		r.known = map[reportKey]bool{}
	}
	for key := range r.places {
		r.known[key] = true
	}
	*r = reports{known: r.known, sentAt: h.ticks}
}

// logQuota keeps a flood of devices from filling the journal.
type logQuota struct {
	second         uint64
	lines, dropped int
}

func (h *host) log(level slog.Level, text string, args ...any) {
	if level == slog.LevelDebug {
		h.Logger.Debug(text, args...)
		return
	}
	q := &h.logQuota
	if second := h.ticks / ticksPerSecond; second != q.second {
		q.second = second
		q.lines = 0
	}
	q.lines++
	if q.lines > maxLogLines {
		q.dropped++
		return
	}
	if q.dropped > 0 {
		args = append(args, "lines_dropped", q.dropped)
		q.dropped = 0
	}
	if level == slog.LevelInfo {
		h.Logger.Info(text, args...)
	} else {
		h.Logger.Warn(text, args...)
	}
}
