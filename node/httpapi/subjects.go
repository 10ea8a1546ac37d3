package httpapi

import (
	"cmp"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// subjectRow is a subject with messages.
type subjectRow struct {
	Subject  string `json:"subject"`
	Messages uint64 `json:"messages"`
	name     string // by which it is sorted and matched
}

func listSubjects(r *request) (any, error) {
	filter := cmp.Or(r.query("subject"), ">")
	if err := checkStoredFilter(r, r.name("stream"), filter); err != nil {
		return nil, err
	}
	return subjectsOf(r, r.name("stream"), filter, func(subject string) string { return subject })
}

// subjectsOf returns a page of the subjects that a filter covers. JetStream lists them in blocks of 100,000, without
// an order. A page is cut from one sorted block, so it may be short or empty although another follows.
func subjectsOf(r *request, stream, filter string, nameOf func(subject string) string) (page[subjectRow], error) {
	w, err := r.window()
	if err != nil {
		return page[subjectRow]{}, err
	}
	endTurn, err := r.api.listings.take(r, r.User)
	if err != nil {
		return page[subjectRow]{}, err
	}
	defer endTurn()
	start := w.offset - w.offset%server.JSMaxSubjectDetails
	var block struct {
		Total int
		State struct{ Subjects map[string]uint64 }
	}
	body := server.JSApiStreamInfoRequest{ApiPagedRequest: server.ApiPagedRequest{Offset: start}, SubjectsFilter: filter}
	if err := r.ask(streamInfoSubject(stream), body, &block); err != nil {
		return page[subjectRow]{}, err
	}
	rows := make([]subjectRow, 0, len(block.State.Subjects))
	for subject, messages := range block.State.Subjects {
		rows = append(rows, subjectRow{subject, messages, nameOf(subject)})
	}
	slices.SortFunc(rows, func(a, b subjectRow) int { return cmp.Compare(a.name, b.name) })
	w.offset -= start
	p := cut(rows, w, func(row subjectRow) string { return row.name })
	if end := start + server.JSMaxSubjectDetails; p.Next > 0 {
		p.Next += start
	} else if end < block.Total {
		p.Next = end
	}
	return p, nil
}
