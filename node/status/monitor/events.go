package monitor

import (
	"context"
	"encoding/json"
	"net/http"

	"holdfast/node/status/events"
)

// ServeEvents adds the routes of `holdfast events` and of the status page. They need no leader.
func (m *Monitor) ServeEvents(gather func(context.Context, events.Query) events.List) {
	serve := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q, err := events.ParseQuery(r.URL.Query())
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		list := gather(r.Context(), q)
		if !IsOperator(r) {
			list = list.Public(Alias, howToRun("events"))
		}
		if r.FormValue("merge") != "false" {
			list = list.Merged()
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		_ = json.NewEncoder(w).Encode(list) // an error means that the client has gone
	})
	m.Handle("GET /events", serve)
	m.Handle("GET /page/events", serve)
}
