package httpapi

import (
	"context"
	"net/http"
	"net/netip"
	"path"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/webpage"
	"holdfast/node/httpapi/listener"
	"holdfast/node/httpapi/logins"
	"holdfast/node/machine"
	"holdfast/node/serving/ratelimit"
	"holdfast/node/status/collect/clients"
	"holdfast/node/status/collect/history"
	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/collect/topics"
	"holdfast/node/status/events"
	"holdfast/node/status/nodestatus"
)

// Options connect the API to its node.
type Options struct {
	Logins *logins.Pool
	// Status returns the node's last status, and never nil.
	Status func() *nodestatus.Status
	// History has the rates of the last second, and the plots.
	History *history.History
	// Inspect runs read on the event loop. After an error, read may still run later.
	Inspect func(ctx context.Context, read func(*machine.Machine)) error
	// Clock and ClearLosses may be called only within Inspect. The second is member.Member.ClearLossesOf.
	Clock       streamstats.Clock
	ClearLosses func(s *machine.Stream, consumer string, index uint64) error
	// AckPrefix is member.Member.AckPrefix. It too may be called only within Inspect.
	AckPrefix func(account string) string
	// ReadMessage is member.Member.ReadMessage, with the same rule.
	ReadMessage func(machine.Location) (machine.Message, bool)
	// Inventory and StreamRate are streamstats.Taker.Take and streamstats.Sampler.Rate.
	Inventory  func(context.Context) (*streamstats.Inventory, error)
	StreamRate func(machine.Incarnation) (perSecond float64, known bool)
	Clients    *clients.Directory
	Topics     topics.Tree
	// Events returns those of all members, not merged.
	Events func(context.Context, events.Query) events.List
	// DeleteSession returns when an MQTT session is gone. Its errors may wrap those of broker.Broker.DeleteSession.
	DeleteSession func(ctx context.Context, account, clientID string) error
	// ClearRetained is the same for the retained message of a topic.
	ClearRetained func(ctx context.Context, account, topic string) error
	// BareETags leaves the generation out of the tags that responses have.
	BareETags bool
	// RateLimits apply to publishes and puts. Nil stands for none.
	RateLimits *ratelimit.Limits
}

type api struct {
	Options
	requests, bodies, responses budget
	reads                       *turns
	listings                    *turns // of subjects, clients and topics; each is also a read
}

// handler returns the value of a JSON response, or nil if it has responded itself.
type handler func(*request) (any, error)

// New returns the handler for all routes. A listener.Listener must serve it.
func New(opts Options) http.Handler {
	a := &api{
		Options: opts, requests: budget{limit: listener.MaxProtected}, bodies: budget{limit: maxBodyBytes},
		responses: budget{limit: maxResponseBytes}, reads: newTurns(maxReads), listings: newTurns(maxListings),
	}
	mux := http.NewServeMux()
	webpage.RegisterConsole(mux.Handle)
	for pattern, serve := range map[string]handler{
		"GET /v1/user":                                  getUser,
		"GET /v1/findings":                              takes("", listFindings),
		"POST /v1/publish/{subject...}":                 publish,
		"GET /v1/streams":                               takes(windowParameters+" kind activity", listStreams),
		"GET /v1/streams/{stream}":                      getStream,
		"GET /v1/streams/{stream}/subjects":             takes(windowParameters+" subject", listSubjects),
		"GET /v1/streams/{stream}/messages":             getMessages,
		"GET /v1/streams/{stream}/plot":                 takes(selectionParameters+" fields", plotMessages),
		"GET /v1/streams/{stream}/silent":               takes(windowParameters, listSilent),
		"GET /v1/streams/{stream}/messages/{seq}":       getMessage,
		"GET /v1/streams/{stream}/consumers":            takes(windowParameters, listConsumers),
		"GET /v1/streams/{stream}/consumers/{consumer}": getConsumer,
		"POST /v1/streams/{stream}/resend":              resendLetters,
		"POST /v1/streams/{stream}/discard":             discardLetters,
		"GET /v1/kv/{bucket}":                           takes(windowParameters, listKeys),
		"GET /v1/kv/{bucket}/{key...}":                  getKey,
		"PUT /v1/kv/{bucket}/{key...}":                  putKey,
		"DELETE /v1/kv/{bucket}/{key...}":               deleteKey,
		"GET /v1/history/{bucket}/{key...}":             takes("", getHistory),
		"GET /v1/objects/{bucket}":                      takes(windowParameters, listObjects),
		"GET /v1/objects/{bucket}/{object...}":          getObject,

		"GET /v1/topics":                       takes("prefix filter after limit match preview", listTopics),
		"GET /v1/topics/live":                  takes("filter topic preview", watchTopics),
		"GET /v1/topics/streams":               takes("topic", listStreamsOfTopic),
		"GET /v1/topics/untaken":               forAdmins(takes("", listUntaken)),
		"GET /v1/retained":                     getRetained,
		"DELETE /v1/retained":                  forAdmins(clearRetained),
		"GET /v1/clients":                      takes("state after limit match", listClients),
		"GET /v1/clients/{client}":             getClient,
		"POST /v1/clients/{client}/disconnect": forAdmins(disconnectClient),
		"DELETE /v1/clients/{client}/session":  forAdmins(deleteSession),

		"GET /v1/overview": forAdmins(getOverview),
		"GET /v1/events":   forAdmins(takes("since last known...", listEvents)),
		"GET /v1/plot":     forAdmins(getPlot),
		"GET /v1/busiest":  forAdmins(takes("", listBusiestClients)),
		"GET /v1/sites":    forAdmins(takes(windowParameters, listSites)),
		"POST /v1/streams/{stream}/consumers/{consumer}/retry":   forAdmins(retryMessage),
		"POST /v1/streams/{stream}/consumers/{consumer}/give-up": forAdmins(giveUpMessage),
		"POST /v1/streams/{stream}/consumers/{consumer}/pause":   forAdmins(pauseConsumer),
		"POST /v1/streams/{stream}/consumers/{consumer}/resume":  forAdmins(resumeConsumer),

		"POST /v1/streams/{stream}/clear-losses":                      forAdmins(clearLosses),
		"POST /v1/streams/{stream}/consumers/{consumer}/clear-losses": forAdmins(clearLosses),
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { a.serve(w, r, serve) })
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The console's files get a policy of their own. Nothing else may run or load anything in a browser.
		w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'; sandbox")
		w.Header().Set("Cache-Control", "no-store")
		// The mux would redirect such a path, and so to another key or subject.
		if written := r.URL.EscapedPath(); strings.TrimSuffix(path.Clean(written), "/") != strings.TrimSuffix(written, "/") {
			writeError(w, failf(http.StatusBadRequest, "the path has an empty or a dot segment; write each / in a name as %%2F"))
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// serve logs the caller in, runs the handler, and responds.
func (a *api) serve(w http.ResponseWriter, r *http.Request, serve handler) {
	refuse := func(err error) {
		w.Header().Set("Connection", "close") // so that the response does not wait for the body
		writeError(w, a.explain(err, false))
	}
	from, _ := netip.ParseAddrPort(r.RemoteAddr)
	session, release, err := a.login(r, from.Addr())
	if err != nil {
		refuse(err)
		return
	}
	defer release()
	connection := listener.ConnectionOf(r)
	call := &request{api: a, http: r, response: w, holder: holder{session.User, from.Addr(), connection.Cut}, endTurn: func() {}}
	give, err := a.requests.take(call.holder, 1)
	if err != nil {
		refuse(err)
		return
	}
	defer give()
	endProtection := connection.Protect()
	defer endProtection()
	err = session.Do(r.Context(), func(c *logins.Call) error { return call.in(c).run(serve) })
	if err != nil {
		writeError(w, a.explain(err, call.writes()))
	}
}

func (a *api) login(r *http.Request, from netip.Addr) (*logins.Session, func(), error) {
	user, password, basic := r.BasicAuth()
	if !basic && r.Header.Get("Authorization") != "" {
		return nil, nil, failf(http.StatusUnauthorized, "only Basic authentication is supported; send a token as the password of an empty name")
	}
	return a.Logins.Login(r.Context(), logins.Credentials{User: user, Password: password}, from)
}

// getUser lets the console check a login, and leave out the actions that the user's permissions forbid.
func getUser(r *request) (any, error) {
	status := r.api.Status()
	var publish server.SubjectPermission
	publish.Allow, publish.Deny = r.Permissions().Publish()
	return map[string]any{"user": r.User, "account": r.Account, "admin": r.IsAdmin(), "publish": publish, "node": status.Name, "cluster": status.Cluster}, nil
}
