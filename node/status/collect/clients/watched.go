package clients

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker"
	"holdfast/node/mqtt/broker/watch"
	"holdfast/node/status/collect/streamstats"
)

// watchTimeout is short, because a member that hangs must not hold up the values of the others.
const watchTimeout = 2 * time.Second

// WatchQuery asks for the values of a watch.
type WatchQuery struct {
	watch.Selection
	Subject      string // "" for all
	PreviewBytes int
}

// LastValue is the last message that a device or a bridge has published on a topic.
type LastValue struct {
	Topic  string    `json:"topic"`
	Time   time.Time `json:"time"`
	Retain bool      `json:"retain"`
	Size   int       `json:"size"` // of the whole payload
	Data   []byte    `json:"data"`
}

// Watched has the values of a watch, and says which it may lack.
type Watched struct {
	Items []LastValue `json:"items"` // in the order of the topics
	// Full is true if a member has left out topics.
	Full bool `json:"full,omitempty"`
	// Began is true if a member has begun its watch with this request, and so has no earlier values.
	Began bool `json:"began,omitempty"`
	// These name the members that do not watch: they do not respond, or have too many watches of other users.
	Missing []string `json:"missing,omitempty"`
	Busy    []string `json:"busy,omitempty"`
}

// Watch returns the last values at all members. The first call begins the watch, and further calls keep it going.
// If several members have a topic, their views of the log's clock decide. Those may differ by the delay of a frame.
func (d *Directory) Watch(ctx context.Context, account string, q WatchQuery) Watched {
	ctx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	responses, missing := d.askAll(ctx, frame{Query: &Query{Account: account}, Watch: &q})
	all, byTopic := Watched{Items: []LastValue{}, Missing: missing}, map[string]LastValue{}
	for _, response := range responses {
		part := response.Watched
		all.Full = all.Full || part.Full
		all.Began = all.Began || part.Began
		all.Busy = append(all.Busy, part.Busy...)
		for _, v := range part.Items {
			if other, isKnown := byTopic[v.Topic]; !isKnown || v.Time.After(other.Time) {
				byTopic[v.Topic] = v
			}
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		all.Items = append(all.Items, byTopic[topic])
	}
	return all
}

func (d *Directory) watchHere(account string, q *WatchQuery) (*Watched, error) {
	return streamstats.VisitOnce(d.Loop, func(*machine.Machine) *Watched {
		b := d.Broker(account)
		if b == nil {
			return &Watched{}
		}
		w, err := broker.WatchesOf(b).Read(q.Selection)
		if errors.Is(err, watch.ErrBusy) {
			return &Watched{Busy: []string{d.Name}}
		}
		part, at := &Watched{Full: w.IsFull, Began: w.IsNew}, streamstats.MomentOf(d.Clock)
		for subject, v := range w.Values {
			if q.Subject != "" && subject != q.Subject {
				continue
			}
			if topic, isTopic := natsmap.AppendTopic(nil, subject); isTopic { // only a mapping can make a subject without one
				data := append([]byte{}, v.Payload[:min(len(v.Payload), max(q.PreviewBytes, 0))]...)
				part.Items = append(part.Items, LastValue{Topic: string(topic), Time: at.Date(v.Time), Retain: v.Retain, Size: v.Size, Data: data})
			}
		}
		return part
	})
}
