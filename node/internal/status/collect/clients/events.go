package clients

import (
	"context"

	"holdfast/node/internal/status/events"
)

// Events returns the events of all members that respond. They are not merged.
func (d *Directory) Events(ctx context.Context, q events.Query) events.List {
	responses, missing := d.askEach(ctx, frame{Query: &Query{}, EventQuery: &q}, func(ctx context.Context, member string, question frame) *frame {
		response := d.ask(ctx, member, question)
		if response != nil && response.Events == nil {
			return &frame{Events: &events.List{Notes: []string{member + " runs release 1.0, which records no events"}}}
		}
		return response
	})
	list := events.List{Events: []events.Event{}, Missing: missing}
	for _, response := range responses {
		list.Add(response.Events)
	}
	return list
}
