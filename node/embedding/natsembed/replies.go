package natsembed

import (
	"cmp"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server/gsl"

	"holdfast/node/serving/rights"
)

const (
	// replyLifetime is how long a user may pass on a reply subject that it has received.
	// A user can keep that subject alive for longer, by passing the request between two nodes or users.
	replyLifetime = 10 * time.Minute
	// generationBytes bounds each of the two generations of receivedReplies. An entry costs replyOverheadBytes beside its subjects.
	// So a node remembers about 30,000 reply subjects.
	generationBytes    = 5 << 20
	replyOverheadBytes = 96
)

// receivedReplies remembers the reply subjects of recent requests, with the users who may subscribe to those requests. Such a
// user may pass the request on. When the newer generation is full, the older one is forgotten. Any goroutine may use it.
type receivedReplies struct {
	mu           sync.Mutex
	routers      *gsl.GenericSublist[string] // the names of the users who may also publish, by their subscribe lists
	newer, older map[receivedReply]*receivedRequest
	newerBytes   int
}

type receivedReply struct{ user, reply string }

// receivedRequest describes the last request with a reply subject.
type receivedRequest struct {
	subject  string
	at       time.Time
	unpassed int // requests with this reply subject that the user has not passed on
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
	if strings.HasPrefix(subject, "$JS.") || strings.HasPrefix(subject, rights.PrivateInboxPrefix) {
		return // a wildcard in a subscribe list does not open these
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.routers.Match(subject, func(user string) {
		if sender != nil && sender.Name == user {
			return
		}
		key := receivedReply{user, reply}
		request := &receivedRequest{subject: subject, at: now, unpassed: 1}
		if earlier := r.find(key, now); earlier != nil {
			request.unpassed += earlier.unpassed
		}
		if r.newer == nil || r.newerBytes >= generationBytes {
			r.older = r.newer
			r.newer = map[receivedReply]*receivedRequest{}
			r.newerBytes = 0
		}
		r.newer[key] = request
		r.newerBytes += len(subject) + len(reply) + replyOverheadBytes
	})
}

// find returns nil unless there was such a request within replyLifetime. The caller holds the lock.
func (r *receivedReplies) find(key receivedReply, now time.Time) *receivedRequest {
	request := cmp.Or(r.newer[key], r.older[key])
	if request == nil || now.Sub(request.at) >= replyLifetime {
		return nil
	}
	return request
}

// pass notes that a user passes a reply subject on. It reports whether the user has received it, and whether the
// user has now passed it on more often than that.
func (r *receivedReplies) pass(user, reply string, now time.Time) (isReceived, isRepeated bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	request := r.find(receivedReply{user, reply}, now)
	if request == nil {
		return false, false
	}
	r.routers.Match(request.subject, func(name string) { isReceived = isReceived || name == user }) // a reload may have narrowed it
	if request.unpassed == 0 {
		return isReceived, true
	}
	request.unpassed--
	return isReceived, false
}
