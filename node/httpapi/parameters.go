package httpapi

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// windowParameters are those that request.window reads.
const windowParameters = "offset limit match"

// takes makes a handler refuse all parameters but the known ones. Every route that returns a list needs it, because
// a list that ignores a parameter has the wrong rows.
func takes(known string, serve handler) handler {
	return func(r *request) (any, error) {
		if err := r.checkParameters(known); err != nil {
			return nil, err
		}
		return serve(r)
	}
}

// checkParameters takes names with spaces between them. A name that ends with "..." may be given several times.
func (r *request) checkParameters(known string) error {
	names, query := strings.Fields(known), r.http.URL.Query()
	for _, name := range slices.Sorted(maps.Keys(query)) {
		switch {
		case slices.Contains(names, name+"..."):
		case !slices.Contains(names, name) || strings.HasSuffix(name, "..."):
			list := strings.ReplaceAll(strings.Join(names, ", "), "...", "")
			if list == "" {
				list = "none"
			}
			return failf(http.StatusBadRequest, "the parameter %.100q is unknown here; this request takes %s", name, list)
		case len(query[name]) > 1:
			return failf(http.StatusBadRequest, "the parameter %s is given %d times; give it once", name, len(query[name]))
		}
	}
	return nil
}
