package httpapi

import (
	"net/http"

	"holdfast/node/status/collect/history"
	"holdfast/node/status/nodestatus"
)

// busiestClients is how many clients the overview lists.
const busiestClients = 5

// getPlot returns sums over all accounts, like the rates of the overview. They name nothing.
func getPlot(r *request) (any, error) {
	span, err := history.ParseSpan(r.query("span"))
	if err != nil {
		return nil, failf(http.StatusBadRequest, "%v", err)
	}
	return r.api.History.Plot(span), nil
}

func listBusiestClients(r *request) (any, error) {
	endTurn, err := r.api.listings.take(r, r.User)
	if err != nil {
		return nil, err
	}
	defer endTurn()
	return r.api.Clients.Rank(r, &nodestatus.ClientFilter{Account: r.Account, Limit: busiestClients, Averaged: true})
}
