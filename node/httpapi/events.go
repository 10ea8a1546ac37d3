package httpapi

import (
	"net/http"
	"slices"

	"holdfast/node/status/events"
)

// listEvents hides the events of the problems that getOverview hides. It also hides the names of changed users from
// everybody, because even a site with one account may have users in the system account.
func listEvents(r *request) (any, error) {
	q, err := events.ParseQuery(r.http.URL.Query())
	if err != nil {
		return nil, failf(http.StatusBadRequest, "%v", err)
	}
	alone := isOnlyAccount(r, r.api.Status())
	list := r.api.Events(r, q)
	list.Events = slices.DeleteFunc(list.Events, func(e events.Event) bool {
		return e.Kind == events.Users || (!alone || e.Account != "") && isForeign(&e, r.Account)
	})
	return list.Merged(), nil
}

// isForeign reports whether an event may name something of another account.
func isForeign(e *events.Event, account string) bool {
	if e.Account != "" {
		return e.Account != account
	}
	isNameless := e.Kind == events.NotServing || e.Kind == events.Refusing || slices.Contains(namelessKinds, e.Kind)
	return e.Kind == events.LikelyCause || e.Kind == events.Passed || e.Severity != "" && !isNameless
}
