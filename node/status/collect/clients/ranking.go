package clients

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"holdfast/internal/host/shell"
	"holdfast/node/machine"
	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/nodestatus"
)

// Rank returns the selected clients of all accounts, the busiest first. A client has a row for each of its members. So each
// member sends only its own first rows, and they are complete.
func (d *Directory) Rank(ctx context.Context, filter *nodestatus.ClientFilter) (*nodestatus.ClientList, error) {
	accounts, err := streamstats.VisitOnce(d.Loop, func(*machine.Machine) []string { return d.brokerAccounts() })
	if err != nil {
		return nil, err
	}
	accounts = slices.Compact(slices.Sorted(slices.Values(append(accounts, d.Server.AccountNames()...))))
	if err := d.check(filter); err != nil {
		return nil, err
	}
	responses, missing := d.askAll(ctx, frame{Query: &Query{}, Filter: filter})
	list := &nodestatus.ClientList{}
	for _, response := range responses {
		list.Add(response.Ranking)
	}
	list.Missing = slices.DeleteFunc(missing, func(member string) bool { return filter.Member != "" && member != filter.Member })
	// With an operator, an account without JetStream may be known only to the member of its clients.
	if len(list.Clients)+list.Left == 0 && filter.Account != "" && !slices.Contains(accounts, filter.Account) {
		return nil, fmt.Errorf("there is no account %s; without --account, the command covers all accounts", shell.Quote(filter.Account))
	}
	return list, list.Select(filter)
}

func (d *Directory) check(filter *nodestatus.ClientFilter) error {
	var members []string
	for _, m := range d.Status().Members {
		members = append(members, m.Name)
	}
	if filter.Member != "" && !slices.Contains(members, filter.Member) {
		return fmt.Errorf("there is no member %s; the members are %s", shell.Quote(filter.Member), strings.Join(members, ", "))
	}
	return nil
}

func (d *Directory) rankHere(filter *nodestatus.ClientFilter) (*nodestatus.ClientList, error) {
	sampler := &d.sampler
	if filter.Averaged {
		sampler = &d.averager
	}
	records, err := sampler.measure(func(skip func(*record), _ bool) ([]record, error) {
		return d.records(scan{isWanted: func(*record) bool { return true }, devices: allDevices, skip: skip})
	})
	if err != nil {
		return nil, err
	}
	listings := map[string]*listing{}
	for i := range records {
		r := &records[i]
		if listings[r.account] == nil {
			listings[r.account] = newListing(Query{Limit: math.MaxInt32, WithTraffic: true})
		}
		listings[r.account].addRecord(r)
	}
	list := &nodestatus.ClientList{}
	for account, l := range listings {
		list.Clients = appendRows(list.Clients, account, l.first())
	}
	return list, list.Select(filter)
}

// appendRows takes the clients of one member, with their traffic.
func appendRows(rows []nodestatus.ClientRow, account string, clients []*Client) []nodestatus.ClientRow {
	rows = slices.Grow(rows, len(clients))
	for _, c := range clients {
		shown := c.LastEnded
		if len(c.Connections) > 0 {
			shown = &c.Connections[0]
		}
		if shown != nil {
			rows = append(rows, nodestatus.ClientRow{
				Account: account, ID: c.ID, Protocol: c.Protocol, Name: c.Name, User: c.User, Member: shown.Member, Address: shown.Address,
				ConnectionCount: c.ConnectionCount, Since: shown.Since, Ended: shown.Ended, Reason: shown.Reason, Traffic: *c.Traffic,
			})
		}
	}
	return rows
}
