package httpapi

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"holdfast/internal/host/timetext"
	"holdfast/internal/mqtt/natsmap"
)

const (
	// selectionParameters are those that request.selection reads.
	selectionParameters = "subject... original since until"
	maxFilters          = 16
)

// selection names rows of a stream.
type selection struct {
	stream  string
	filters []string
	// byOriginal lets the filters also select a dead letter by the subject of its original.
	byOriginal bool
	// A row's time is at or after since, and before until. A zero time is no limit.
	since, until time.Time
}

func (s *selection) includes(at time.Time) bool {
	return !at.Before(s.since) && (s.until.IsZero() || at.Before(s.until))
}

func (r *request) selection() (selection, error) {
	since, badSince := r.time("since")
	until, badUntil := r.time("until")
	s := selection{stream: r.name("stream"), since: since, until: until}
	s.filters = slices.DeleteFunc(r.http.URL.Query()["subject"], func(filter string) bool { return filter == "" })
	switch err := errors.Join(badSince, badUntil); {
	case err != nil:
		return s, err
	case !until.IsZero() && until.Before(since):
		return s, failf(http.StatusBadRequest, "until is before since; give the earlier time as since")
	case len(s.filters) > maxFilters:
		return s, failf(http.StatusBadRequest, "subject is given more than %d times; use the wildcards * and >", maxFilters)
	case len(s.filters) == 0:
		s.filters = []string{">"}
		return s, nil
	}
	if r.query("original") == "true" { // such a search reads every message, so it is only for streams of dead letters
		streams, err := inspect(r, letterStreams)
		if err != nil {
			return s, err
		}
		s.byOriginal = slices.Contains(streams, s.stream)
	}
	for _, filter := range s.filters {
		if err := checkStoredFilter(r, s.stream, filter); err != nil {
			return s, err
		}
	}
	return s, nil
}

// time returns a parameter of the query, or the zero time without it.
func (r *request) time(name string) (time.Time, error) {
	text := r.query(name)
	if text == "" {
		return time.Time{}, nil
	}
	at, err := timetext.Parse(text)
	if err != nil || at.Year() < 1970 || at.Year() > 2261 {
		return at, failf(http.StatusBadRequest, "%s is %.100q, but must be like 2026-05-17T08:30:00Z or 2026-05-17T10:30%%2B02:00, from 1970 to 2261", name, text)
	}
	return at, nil
}

// checkStoredFilter is checkFilter, but also refuses a filter that is spelled like an MQTT topic and matches nothing.
// Such a filter is a valid subject, so it must work for a stream that has it.
func checkStoredFilter(r *request, stream, filter string) error {
	levels := strings.Split(filter, "/")
	for i, level := range levels {
		if level == " " { // that is what a + in a query stands for
			levels[i] = "+"
		}
	}
	invalid := checkFilter(filter)
	meant := natsmap.MeantByDenial(strings.Join(levels, "/"))
	if len(meant) == 0 || len(filter) > maxNameBytes {
		return invalid
	}
	misspelled := failf(http.StatusBadRequest, "no message has the subject %q, which is spelled like an MQTT topic; write %s", filter, meant[0])
	if invalid != nil {
		return misspelled
	}
	info, err := infoWithSubjects(r, stream, filter, 0)
	if err != nil || info.Total > 0 {
		return err
	}
	return misspelled
}
