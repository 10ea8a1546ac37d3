package natsembed

import (
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server/gsl"

	"holdfast/node/internal/serving/rights"
)

const (
	// replyLifetime is how long a user may pass on a reply subject that it has received.
	replyLifetime = 10 * time.Minute
	// generationBytes bounds each of the two generations of receivedReplies. An entry costs replyOverheadBytes beside its subjects.
	generationBytes    = 5 << 20
	replyOverheadBytes = 96
)

// receivedReplies remembers the reply subjects of recent requests, with the users who may subscribe to those requests. Such a
// user may pass the request on. When the newer generation is full, the older one is forgotten. Any goroutine may use it.
type receivedReplies struct {
	mu           sync.Mutex
	routers      *gsl.GenericSublist[string] // the names of the users who may also publish, by their subscribe lists
	newer, older map[receivedReply]receivedRequest
	newerBytes   int
}

type receivedReply struct{ user, reply string }

type receivedRequest struct {
	subject string
	at      time.Time
}

// follow takes the users of a configuration. It must be called first.
func (r *receivedReplies) follow(users rights.Table) {
	routers := gsl.NewSublist[string]()
	for _, u := range users {
		if u.WritesEverywhere() || len(u.Publish) == 0 {
			continue
		}
		for _, filter := range u.Subscribe {
			_ = routers.Insert(filter, u.Name) // the configuration has only valid subjects
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.routers = routers
}

// add notes a request. Its sender, which may be nil, gains nothing by a request to itself.
func (r *receivedReplies) add(subject, reply string, sender *rights.User, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.routers.Match(subject, func(user string) {
		if sender != nil && sender.Name == user {
			return
		}
		if r.newer == nil || r.newerBytes >= generationBytes {
			r.older = r.newer
			r.newer = map[receivedReply]receivedRequest{}
			r.newerBytes = 0
		}
		r.newer[receivedReply{user, reply}] = receivedRequest{subject: subject, at: now}
		r.newerBytes += len(subject) + len(reply) + replyOverheadBytes
	})
}

// has reports whether a user may pass a reply subject on.
func (r *receivedReplies) has(user, reply string, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	request, found := r.newer[receivedReply{user, reply}]
	if !found {
		request, found = r.older[receivedReply{user, reply}]
	}
	if !found || now.Sub(request.at) >= replyLifetime {
		return false
	}
	subscribes := false // a reload may have narrowed the user
	r.routers.Match(request.subject, func(name string) { subscribes = subscribes || name == user })
	return subscribes
}
