package httpapi

import (
	"net/http"
	"slices"
	"time"

	"holdfast/node/machine"
	"holdfast/node/status/silence"
)

// silentRow is a silent subject.
type silentRow struct {
	Subject string    `json:"subject"`
	Last    time.Time `json:"last"` // the arrival of its last message
}

// listSilent lists a stream's silent subjects as of this node's last sample, the newest first.
func listSilent(r *request) (any, error) {
	w, err := r.window()
	if err != nil {
		return nil, err
	}
	name := silence.Name{Account: r.Account, Stream: r.name("stream")}
	info, err := streamInfo(r, name.Stream) // that right also gives the names of the subjects
	if err != nil {
		return nil, err
	}
	if _, expects := machine.ExpectationOf(&info.Config); !expects {
		return nil, failf(http.StatusConflict, "stream %q expects no regular messages; set its metadata %s", name.Stream, machine.ExpectEveryKey)
	}
	streams := r.api.Status().ExpectingStreams
	at := slices.IndexFunc(streams, func(s *silence.Stream) bool { return s.Name == name })
	if at < 0 { // an empty list would say that all is well
		return nil, failf(http.StatusServiceUnavailable, "this node has not read the subjects of stream %q yet; try again in a few seconds", name.Stream)
	}
	endTurn, err := r.api.listings.take(r, r.User)
	if err != nil {
		return nil, err
	}
	defer endTurn()
	all := slices.SortedFunc(slices.Values(streams[at].Silent), silence.NewestFirst)
	part := cut(all, w, func(last machine.LastTime) string { return last.Subject })
	rows := page[silentRow]{Items: make([]silentRow, len(part.Items)), Next: part.Next}
	for i, last := range part.Items {
		rows.Items[i] = silentRow{last.Subject, time.Unix(0, last.Date).UTC()}
	}
	return struct {
		page[silentRow]
		Count int `json:"count"` // of all, whatever they match
	}{rows, len(all)}, nil
}
