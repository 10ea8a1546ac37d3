package statuspage

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"holdfast/internal/webpage"
	"holdfast/node/status/collect/history"
	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/monitor"
	"holdfast/node/status/nodestatus"
)

// shownRows bounds each of the page's two tables.
const shownRows = 50

// Sources are the origins of the page's data. The functions must be safe for concurrent use.
type Sources struct {
	Status     func() *nodestatus.Status // nil while the node starts
	StartState func() string
	History    *history.History
	Inventory  func(context.Context) (*streamstats.Inventory, error)
}

// Register passes the page's routes to handle.
func Register(handle func(pattern string, handler http.Handler), sources Sources) {
	webpage.Register(handle, "index.html", map[string]http.HandlerFunc{
		"live": sources.serveLive, "day": sources.serveDay, "plot": sources.servePlot, "streams": sources.serveStreams,
	})
}

func (s Sources) serveLive(w http.ResponseWriter, r *http.Request) {
	live := struct {
		Status   *nodestatus.Status `json:"status"`
		Starting string             `json:"starting,omitempty"`
		Points   []history.Point    `json:"points"`
		Now      time.Time          `json:"now"` // the browser's clock may differ
	}{Now: time.Now(), Status: monitor.StatusFor(r, s.Status()), Points: s.History.Seconds()}
	if live.Status == nil {
		live.Starting = s.StartState()
	}
	webpage.WriteJSON(w, &live)
}

func (s Sources) serveDay(w http.ResponseWriter, _ *http.Request) {
	webpage.WriteJSON(w, s.History.Minutes())
}

func (s Sources) servePlot(w http.ResponseWriter, r *http.Request) {
	span, err := history.ParseSpan(r.URL.Query().Get("span"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	webpage.WriteJSON(w, s.History.Plot(span))
}

// listing is the response of /page/streams.
type listing struct {
	Totals            streamstats.Totals      `json:"totals"`
	Streams           []*streamstats.Stream   `json:"streams"`
	Consumers         []*streamstats.Consumer `json:"consumers"`
	MatchingStreams   int                     `json:"matching_streams"`
	MatchingConsumers int                     `json:"matching_consumers"`
}

func (s Sources) serveStreams(w http.ResponseWriter, r *http.Request) {
	v, err := s.Inventory(r.Context())
	if err != nil {
		http.Error(w, monitor.ErrBusy.Error(), http.StatusServiceUnavailable)
		return
	}
	filter := strings.ToLower(strings.TrimSpace(r.URL.Query().Get("filter")))
	has := func(name string) bool { return filter == "" || strings.Contains(strings.ToLower(name), filter) }
	l := listing{Totals: v.Totals}
	l.Streams, l.MatchingStreams = streamstats.First(v.Streams, shownRows,
		func(s *streamstats.Stream) bool { return has(s.Name) || has(s.Account) },
		func(a, b *streamstats.Stream) int {
			return cmp.Or(streamstats.Descending(a.Backlog, b.Backlog), streamstats.Descending(a.Bytes, b.Bytes), cmp.Compare(a.ID, b.ID))
		})
	l.Consumers, l.MatchingConsumers = streamstats.First(v.Consumers, shownRows,
		func(c *streamstats.Consumer) bool { return has(c.Name) || has(c.Stream) || has(c.Account) },
		func(a, b *streamstats.Consumer) int {
			return cmp.Or(streamstats.Descending(a.Backlog(), b.Backlog()), cmp.Compare(a.ID, b.ID))
		})
	webpage.WriteJSON(w, &l)
}
