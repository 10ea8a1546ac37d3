package permit

import (
	"hash/maphash"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
	"holdfast/node/serving/rights"
)

const api = "$JS.API."

// ConsumerRequests matches the requests that Account.IsChecked is about.
const ConsumerRequests = api + "CONSUMER.>"

// privateInboxes matches those of every user.
var privateInboxes = inboxOf(&config.User{Name: "*"})

// ownAPI has the requests that nats-server lacks. They write into any stream, stop NATS Streaming, or reach a site's ssh ports.
var ownAPI = []string{api + "STREAM.MIGRATE.>", api + "HOLDFAST.>", "$JS.holdfast-stan.API.>", sitelink.AllTunnels}

// alwaysDenied are closed to a [[user]] without admin, even if its publish list names them. The two below $SYS show the queue
// group of the streams.
var alwaysDenied = append([]string{"$SYS.REQ.ACCOUNT.PING.CONNZ", "$SYS.REQ.SERVER.PING.CONNZ"}, ownAPI...)

const sharedInboxes = rights.SharedInboxPrefix + ">"

func tokens(c rights.Consumer) string { return c.Stream + "." + c.Name }

// ConsumersOf returns the consume list of a user.
func ConsumersOf(u *config.User) (consumers []rights.Consumer) {
	for _, text := range u.Consume {
		stream, name, _ := strings.Cut(text, "/")
		consumers = append(consumers, rights.Consumer{Stream: stream, Name: name})
	}
	return consumers
}

// Account has what the permissions of a user depend on, beside the user's own table.
type Account struct {
	// IsChecked promises that only Holdfast's own front end serves the account's requests for consumers. Package rights
	// checks them there, so the permissions need not name the consumers of all other users.
	IsChecked bool

	inboxes subjectIndex // of every user
	// protected has the consumers that are declared, or that a user's table names, each with its deliver subject or "".
	protected       map[rights.Consumer]string
	deliverSubjects subjectIndex
	// deliveredTo has the deliver subjects that each possible entry of a consume list covers.
	deliveredTo map[rights.Consumer][]string
	// reading has the results of requestsToRead by stream, so that its readers share these texts.
	reading map[string][]string
	lists   map[uint64][]string // see share
}

// Declare adds a consumer of the definitions. The deliver subject is "" if it pulls.
func (a *Account) Declare(c rights.Consumer, deliverSubject string) {
	if a.protected == nil {
		a.protected, a.deliveredTo = map[rights.Consumer]string{}, map[rights.Consumer][]string{}
	}
	if a.protected[c] != "" {
		return
	}
	a.protected[c] = deliverSubject
	if deliverSubject == "" {
		return
	}
	a.deliverSubjects.add(deliverSubject)
	for _, stream := range []string{c.Stream, "*"} {
		for _, name := range []string{c.Name, "*"} {
			entry := rights.Consumer{Stream: stream, Name: name}
			a.deliveredTo[entry] = append(a.deliveredTo[entry], deliverSubject)
		}
	}
}

// ProtectedNames lists the consumers that no reader may own, in order.
func (a *Account) ProtectedNames() (names []string) {
	for c := range a.protected {
		names = append(names, tokens(c))
	}
	slices.Sort(names)
	return names
}

// Add adds a user. All users and consumers must be added before the first call of Permissions.
func (a *Account) Add(u *config.User) {
	a.inboxes.add(inboxOf(u))
	for _, c := range ConsumersOf(u) {
		if c.Name != "*" {
			a.Declare(c, "")
		}
	}
}

func inboxOf(u *config.User) string { return u.InboxPrefix() + ".>" }

// Permissions returns the permissions of a user that config has checked, with sorted lists that users may share. They are
// nil for an administrator. The error is about a subject that permissions cannot confine as the user's table asks.
func (a *Account) Permissions(u *config.User) (*server.Permissions, error) {
	if u.Admin {
		return nil, nil
	}
	var g grants
	g.allow("$SYS.REQ.USER.INFO") // never empty: an empty list allows everything
	g.allow(u.Publish...)
	g.publish.Deny = slices.Clone(alwaysDenied)
	g.subscribe.Allow = append([]string{inboxOf(u)}, u.Subscribe...)
	if overlaps(u.Subscribe, sitelink.AllTunnels) {
		g.subscribe.Deny = append(g.subscribe.Deny, sitelink.AllTunnels)
	}
	if u.SharedInbox {
		g.subscribe.Allow = append(g.subscribe.Allow, sharedInboxes)
	}
	if len(u.Subscribe) > 0 {
		// The server's allow_responses would open every subject to a user who sends a request to itself.
		g.allow(sharedInboxes, privateInboxes, "_R_.>")
	}
	g.readable = readableBy(u)
	for _, stream := range g.readable {
		g.allow(a.requestsToRead(stream)...)
	}
	for _, c := range ConsumersOf(u) {
		if !slices.Contains(g.readable, c.Stream) { // otherwise the requests to read cover these
			g.allow(requestsToConsume(c)...)
		}
	}
	for _, bucket := range u.WriteBuckets {
		g.writeBucket(bucket)
	}
	a.separateDeliveries(u, &g)
	a.separateRequests(u, &g)
	if err := g.narrowWildcards(u); err != nil {
		return nil, err
	}
	for _, list := range []*[]string{&g.publish.Allow, &g.publish.Deny, &g.subscribe.Allow, &g.subscribe.Deny} {
		slices.Sort(*list)
		*list = a.share(slices.Compact(*list))
	}
	return &server.Permissions{Publish: new(g.publish), Subscribe: new(g.subscribe)}, nil
}

// share returns an equal list without spare capacity. Users with the same list get the same slice.
func (a *Account) share(list []string) []string {
	if a.lists == nil {
		a.lists = map[uint64][]string{}
	}
	var key uint64
	for _, subject := range list {
		key += maphash.String(listSeed, subject)
	}
	if !slices.Equal(a.lists[key], list) {
		a.lists[key] = slices.Clip(slices.Clone(list))
	}
	return a.lists[key]
}

var listSeed = maphash.MakeSeed()

// Rights returns the part of a user's table that the front end enforces, given the user's permissions.
func (a *Account) Rights(u *config.User, permissions *server.Permissions) *rights.User {
	if u.Admin {
		return &rights.User{Name: u.Name, Admin: true}
	}
	return &rights.User{
		Name: u.Name, Publish: u.Publish, Denied: permissions.Publish.Deny, Subscribe: u.Subscribe, SharedInbox: u.SharedInbox,
		Consume: ConsumersOf(u), Read: u.Read, ReadBuckets: u.ReadBuckets, WriteBuckets: u.WriteBuckets, Protected: a.protected,
		Receives: permissions.Subscribe.Allow,
	}
}

// separateDeliveries keeps a user from the inboxes and the deliver subjects of the others.
func (a *Account) separateDeliveries(u *config.User, g *grants) {
	ownInbox := inboxOf(u)
	for _, inbox := range a.inboxes.overlapping(u.Subscribe) {
		if inbox != ownInbox {
			g.subscribe.Deny = append(g.subscribe.Deny, inbox)
		}
	}
	isOwn := map[string]bool{}
	for _, c := range ConsumersOf(u) {
		for _, subject := range a.deliveredTo[c] {
			isOwn[subject] = true
			g.subscribe.Allow = append(g.subscribe.Allow, subject)
		}
	}
	for _, subject := range a.deliverSubjects.overlapping(u.Subscribe) {
		if !isOwn[subject] && !slices.Contains(u.Subscribe, subject) {
			g.subscribe.Deny = append(g.subscribe.Deny, subject)
		}
	}
}

// separateRequests keeps a reader from the consumers of the others, where package rights does not. That package lets a
// user send whatever its publish list names. These denials grow with the square of the users, and the server copies
// them for each client.
func (a *Account) separateRequests(u *config.User, g *grants) {
	isListed := func(request string) bool { return overlaps(u.Publish, request) }
	if len(g.readable) == 0 || (a.IsChecked && !slices.ContainsFunc(allReaderRequests, isListed)) {
		return
	}
	own := ConsumersOf(u)
	for c := range a.protected {
		isOwn := slices.ContainsFunc(own, func(o rights.Consumer) bool { return o.Covers(c) })
		if !isOwn && overlaps(g.readable, c.Stream) {
			g.publish.Deny = append(g.publish.Deny, readerRequests(c)...)
		}
	}
}

func overlaps(subjects []string, other string) bool {
	return slices.ContainsFunc(subjects, func(subject string) bool { return server.SubjectsCollide(subject, other) })
}

// grants collects the permissions of one user.
type grants struct {
	publish, subscribe server.SubjectPermission
	readable           []string // streams, or *
}

func (g *grants) allow(subjects ...string) { g.publish.Allow = append(g.publish.Allow, subjects...) }

// requestsToInspect are those with which clients find a stream before they use it.
func requestsToInspect(stream string) []string {
	return []string{api + "INFO", api + "STREAM.NAMES", api + "STREAM.INFO." + stream}
}

// requestsToConsume receive from a consumer that exists.
func requestsToConsume(c rights.Consumer) []string {
	return slices.Concat(requestsToInspect(c.Stream), []string{api + "CONSUMER.INFO." + tokens(c), api + "CONSUMER.MSG.NEXT." + tokens(c)}, responses(c))
}

// responses returns the subjects of a consumer's acks and flow control.
func responses(c rights.Consumer) []string {
	return append(bothFormats("$JS.ACK.", c, ".*.*.*.*.*"), bothFormats("$JS.FC.", c, ".*")...)
}

// bothFormats returns the subjects of acks or flow control, without and with a domain and an account hash. They have an
// exact number of tokens. With > at the end, the first would match the second for every other consumer.
func bothFormats(prefix string, c rights.Consumer, tail string) []string {
	return []string{prefix + tokens(c) + tail, prefix + "*.*." + tokens(c) + tail}
}

// requestsToRead get messages, and use consumers. Clients choose random names for those.
func (a *Account) requestsToRead(stream string) []string {
	if known := a.reading[stream]; known != nil {
		return known
	}
	if a.reading == nil {
		a.reading = map[string][]string{}
	}
	every := rights.Consumer{Stream: stream, Name: "*"}
	a.reading[stream] = slices.Concat(requestsToInspect(stream), readerRequests(every), responses(every), []string{
		api + "STREAM.MSG.GET." + stream, api + "DIRECT.GET." + stream, api + "DIRECT.GET." + stream + ".>", api + "CONSUMER.INFO." + tokens(every),
		api + "CONSUMER.CREATE." + stream, // it takes the consumer's name from its payload
	})
	return a.reading[stream]
}

var allReaderRequests = readerRequests(rights.Consumer{Stream: "*", Name: "*"})

// readerRequests create, change, pull from and delete a consumer.
func readerRequests(c rights.Consumer) []string {
	const prefix = api + "CONSUMER."
	names := tokens(c)
	return []string{
		prefix + "CREATE." + names, prefix + "CREATE." + names + ".>", prefix + "DURABLE.CREATE." + names,
		prefix + "MSG.NEXT." + names, prefix + "DELETE." + names,
	}
}

// readableBy returns the streams of a user's read list, and the key-value bucket and the object store of each of its buckets.
// A wildcard cannot match a part of a token, so the permission for every bucket covers every stream. Package rights refuses the others.
func readableBy(u *config.User) []string {
	streams := slices.Clone(u.Read)
	for _, bucket := range slices.Concat(u.ReadBuckets, u.WriteBuckets) {
		if bucket == "*" {
			streams = append(streams, "*")
		} else {
			streams = append(streams, "KV_"+bucket, "OBJ_"+bucket)
		}
	}
	return streams
}

// writeBucket also allows purges, with which clients compact a bucket and delete an object.
func (g *grants) writeBucket(bucket string) {
	const purge = api + "STREAM.PURGE."
	g.allow("$KV."+bucket+".>", "$O."+bucket+".>")
	if bucket == "*" {
		g.allow(purge + "*")
		return
	}
	g.allow(purge+"KV_"+bucket, purge+"OBJ_"+bucket)
}
