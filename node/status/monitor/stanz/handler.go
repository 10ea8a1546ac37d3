package stanz

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine"
	"holdfast/node/stan"
	"holdfast/node/status/monitor"
)

// View is the state of a node. It is valid only during the call that gets it.
type View struct {
	Registry  *machine.StanRegistry
	Traffic   stan.Traffic
	ServerID  string
	Clustered bool
	Role      string // in Raft: "leader", "follower" or any other
}

// Options configure the pages.
type Options struct {
	Settings *stanmap.Settings
	NodeName string
	Version  string
	// Inspect calls read on the goroutine that owns the state, and waits until it has returned or
	// the context has ended.
	Inspect func(ctx context.Context, read func(*View)) error
}

const (
	// maxRequests bounds the pages that are built at a time, because each takes time from the event loop.
	maxRequests    = 4
	requestTimeout = 10 * time.Second
	defaultLimit   = 1024
)

type pages struct {
	Options
	started time.Time
	slots   chan struct{}
}

// page builds a response, or returns the text of a 404.
type page func(view *View, query query) (body any, missing string)

// Routes returns the handlers of the pages by their paths.
func Routes(options Options) map[string]http.Handler {
	p := &pages{Options: options, started: time.Now(), slots: make(chan struct{}, maxRequests)}
	return map[string]http.Handler{
		"/streaming/serverz": p.handler(p.serverz), "/streaming/storez": p.handler(p.storez),
		"/streaming/clientsz": p.handler(p.clientsz), "/streaming/channelsz": p.handler(p.channelsz),
	}
}

func (p *pages) handler(build page) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		var body any
		var missing string
		var err error
		query := parseQuery(r.URL.Query())
		query.isPublic = !monitor.IsOperator(r)
		if query.isPublic && query.client != "" {
			http.Error(w, hiddenDetails, http.StatusForbidden)
			return
		}
		select {
		case p.slots <- struct{}{}:
			err = p.Inspect(ctx, func(view *View) { body, missing = build(view, query) })
			<-p.slots
		case <-ctx.Done():
			err = ctx.Err()
		}
		switch {
		case err != nil:
			http.Error(w, "the node does not respond: "+err.Error(), http.StatusServiceUnavailable)
		case missing != "":
			http.Error(w, missing, http.StatusNotFound)
		default:
			if server, ok := body.(*serverPage); ok {
				server.countFiles()
			}
			w.Header().Set("Content-Type", "application/json")
			encoder := json.NewEncoder(w)
			encoder.SetIndent("", "  ")
			_ = encoder.Encode(body) // it fails only if the client has gone
		}
	}
}

// query has the parameters of a request. As in nats-streaming-server, a malformed number counts as absent.
type query struct {
	client, channel string
	subs            bool
	offset, limit   int
	isPublic        bool // the sender is no operator
}

const hiddenDetails = "client IDs and inboxes are hidden; to see them, ask on the node's machine, as root or as the node's account"

// shown returns a client ID or an inbox as the sender may see it.
func (q query) shown(name string) string {
	if q.isPublic {
		return monitor.Alias(name)
	}
	return name
}

func parseQuery(values url.Values) query {
	number := func(name string) int {
		n, _ := strconv.Atoi(values.Get(name))
		return max(n, 0)
	}
	return query{
		client: values.Get("client"), channel: values.Get("channel"), subs: number("subs") == 1,
		offset: number("offset"), limit: cmp.Or(number("limit"), defaultLimit),
	}
}

// window returns the part of a list that a query asks for.
func window[T any](all []T, q query) []T {
	rest := all[min(q.offset, len(all)):]
	return rest[:min(q.limit, len(rest))]
}
