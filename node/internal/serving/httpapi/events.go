package httpapi

import (
	"net/http"
	"slices"

	"holdfast/node/internal/status/events"
)

// listEvents hides the events of the problems that getOverview hides.
func listEvents(r *request) (any, error) {
	q, err := events.ParseQuery(r.http.URL.Query())
	if err != nil {
		return nil, failf(http.StatusBadRequest, "%v", err)
	}
	alone := isOnlyAccount(r, r.api.Status())
	list := r.api.Events(r, q)
	list.Events = slices.DeleteFunc(list.Events, func(e events.Event) bool {
		if e.Account != "" {
			return e.Account != r.Account
		}
		return e.Severity != "" && !alone && e.Kind != events.NotServing && !slices.Contains(namelessKinds, e.Kind)
	})
	return list.Merged(), nil
}
