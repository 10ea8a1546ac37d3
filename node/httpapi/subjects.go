package httpapi

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// blockSubjects is the number of subjects that are sorted together. It bounds the work and the memory of a page.
const blockSubjects = server.JSMaxSubjectDetails

// subjectRow is a subject with messages.
type subjectRow struct {
	Subject  string `json:"subject"`
	Messages uint64 `json:"messages"`
	name     string // by which it is sorted and matched
}

func (a subjectRow) compare(b subjectRow) int {
	if order := strings.Compare(a.name, b.name); order != 0 {
		return order
	}
	return strings.Compare(a.Subject, b.Subject)
}

func listSubjects(r *request) (any, error) {
	filter := cmp.Or(r.query("subject"), ">")
	if err := checkStoredFilter(r, r.name("stream"), filter); err != nil {
		return nil, err
	}
	w, err := r.window()
	if err != nil {
		return nil, err
	}
	return subjectsOf(r, w, r.name("stream"), filter, func(subject string) string { return subject })
}

// subjectsOf returns a page of the subjects that a filter covers. A page is cut from one block, so it may be short or
// empty although another follows.
func subjectsOf(r *request, w window, stream, filter string, nameOf func(subject string) string) (page[subjectRow], error) {
	endTurn, err := r.api.listings.take(r, r.User)
	if err != nil {
		return page[subjectRow]{}, err
	}
	defer endTurn()
	start, skipped := w.offset-w.offset%blockSubjects, w.offset%blockSubjects
	first := newLeading(skipped + w.limit + 1) // one more shows whether a page follows
	total, err := eachOfBlock(r, stream, filter, start, func(c machine.SubjectCount) {
		if name := nameOf(c.Subject); w.match == "" || strings.Contains(strings.ToLower(name), w.match) {
			first.add(subjectRow{c.Subject, c.Messages, name})
		}
	})
	if err != nil {
		return page[subjectRow]{}, err
	}
	p := page[subjectRow]{Items: first.sortedFrom(skipped)}
	if len(p.Items) > w.limit {
		p.Items, p.Next = p.Items[:w.limit], w.offset+w.limit
	} else if start+blockSubjects < total {
		p.Next = start + blockSubjects
	}
	return p, nil
}

// eachOfBlock visits a block of subjects, and returns the number of subjects in all blocks. It reads this node's state,
// once that has all that the leader had. After an error, visit may still run later.
func eachOfBlock(r *request, stream, filter string, start int, visit func(machine.SubjectCount)) (int, error) {
	// Asking for one subject needs the same permission as asking for all.
	info, err := infoWithSubjects(r, stream, "any", 0)
	if err != nil {
		return 0, err
	}
	type outcome struct {
		local, behind bool
		total         int
	}
	read := func(a *machine.Account) outcome {
		s := a.Stream(stream)
		if s == nil || !s.Created().Equal(info.Created) {
			return outcome{}
		}
		if isBehind(s, &info.State) {
			return outcome{behind: true}
		}
		return outcome{local: true, total: s.EachSubject(filter, start, blockSubjects, visit)}
	}
	found, err := poll(r, errBehind, read, func(found outcome) bool { return !found.behind })
	if err != nil || found.local {
		return found.total, err
	}
	// The stream has not arrived here yet, or the account maps its requests to another JetStream.
	if info, err = infoWithSubjects(r, stream, filter, start); err != nil {
		return 0, err
	}
	for subject, messages := range info.State.Subjects {
		visit(machine.SubjectCount{Subject: subject, Messages: messages})
	}
	return info.Total, nil
}

// subjectsInfo is a part of a stream's info.
type subjectsInfo struct {
	Created time.Time
	State   server.StreamState
	Total   int // of the subjects that the filter covers
}

func infoWithSubjects(r *request, stream, filter string, offset int) (info subjectsInfo, err error) {
	body := server.JSApiStreamInfoRequest{ApiPagedRequest: server.ApiPagedRequest{Offset: offset}, SubjectsFilter: filter}
	err = r.ask(streamInfoSubject(stream), body, &info)
	return info, err
}

// leading collects the rows that come first in the order. It takes linear time, because it sorts only those of a page.
type leading struct {
	count  int
	rows   []subjectRow
	cutoff *subjectRow // count rows come before it
}

func newLeading(count int) *leading {
	return &leading{count: count, rows: make([]subjectRow, 0, min(2*count, blockSubjects+1))}
}

func (l *leading) add(row subjectRow) {
	if l.cutoff != nil && row.compare(*l.cutoff) > 0 {
		return
	}
	if l.rows = append(l.rows, row); len(l.rows) == 2*l.count {
		partition(l.rows, l.count)
		l.rows, l.cutoff = l.rows[:l.count], new(l.rows[l.count])
	}
}

// sortedFrom returns the leading rows without the first ones.
func (l *leading) sortedFrom(skipped int) []subjectRow {
	partition(l.rows, l.count)
	rows := l.rows[:min(l.count, len(l.rows))]
	partition(rows, skipped)
	rows = append([]subjectRow{}, rows[min(skipped, len(rows)):]...)
	slices.SortFunc(rows, subjectRow.compare)
	return rows
}

// partition moves the n first rows of the order to the front, and the next one behind them (quickselect).
func partition(rows []subjectRow, n int) {
	for n >= 0 && n < len(rows) {
		last, before := len(rows)-1, 0
		pivot := rand.IntN(len(rows))
		rows[pivot], rows[last] = rows[last], rows[pivot]
		for i := range last {
			if rows[i].compare(rows[last]) < 0 {
				rows[i], rows[before] = rows[before], rows[i]
				before++
			}
		}
		rows[before], rows[last] = rows[last], rows[before]
		if n < before {
			rows = rows[:before]
		} else {
			rows, n = rows[before+1:], n-before-1
		}
	}
}
