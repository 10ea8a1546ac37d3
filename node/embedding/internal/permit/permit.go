package permit

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/config"
	"holdfast/node/serving/rights"
)

const api = "$JS.API."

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
	inboxes []string // of every user
	// protected has the consumers that are declared, or that a user's table names, each with its deliver subject or "".
	protected map[rights.Consumer]string
}

// Declare adds a consumer of the definitions. The deliver subject is "" if it pulls.
func (a *Account) Declare(c rights.Consumer, deliverSubject string) {
	if a.protected == nil {
		a.protected = map[rights.Consumer]string{}
	}
	if a.protected[c] == "" {
		a.protected[c] = deliverSubject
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
	a.inboxes = append(a.inboxes, inboxOf(u))
	for _, c := range ConsumersOf(u) {
		if c.Name != "*" {
			a.Declare(c, "")
		}
	}
}

func inboxOf(u *config.User) string { return u.InboxPrefix() + ".>" }

// Permissions returns the permissions of a user that config has checked, with sorted lists. They are nil for an
// administrator. The error is about a subject that permissions cannot confine as the user's table asks.
func (a *Account) Permissions(u *config.User) (*server.Permissions, error) {
	if u.Admin {
		return nil, nil
	}
	var g grants
	g.publish.Allow = append([]string{"$SYS.REQ.USER.INFO"}, u.Publish...) // never empty: an empty list allows everything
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
	for _, c := range ConsumersOf(u) {
		g.consume(c)
	}
	for _, stream := range u.Read {
		g.read(stream)
	}
	for _, bucket := range slices.Concat(u.ReadBuckets, u.WriteBuckets) {
		g.readBucket(bucket)
	}
	for _, bucket := range u.WriteBuckets {
		g.writeBucket(bucket)
	}
	a.separate(u, &g)
	if err := g.narrowWildcards(u); err != nil {
		return nil, err
	}
	for _, list := range []*[]string{&g.publish.Allow, &g.publish.Deny, &g.subscribe.Allow, &g.subscribe.Deny} {
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
	return &server.Permissions{Publish: &g.publish, Subscribe: &g.subscribe}, nil
}

// Rights returns the part of a user's table that the front end enforces, given the user's permissions.
func (a *Account) Rights(u *config.User, permissions *server.Permissions) *rights.User {
	if u.Admin {
		return &rights.User{Name: u.Name, Admin: true}
	}
	return &rights.User{
		Name: u.Name, Publish: u.Publish, Denied: permissions.Publish.Deny, Subscribe: u.Subscribe, SharedInbox: u.SharedInbox,
		Consume: ConsumersOf(u), Read: u.Read, ReadBuckets: u.ReadBuckets, WriteBuckets: u.WriteBuckets, Protected: a.protected,
	}
}

// separate keeps a user from the inboxes and the consumers of the others.
func (a *Account) separate(u *config.User, g *grants) {
	for _, inbox := range a.inboxes {
		if inbox != inboxOf(u) && overlaps(u.Subscribe, inbox) {
			g.subscribe.Deny = append(g.subscribe.Deny, inbox)
		}
	}
	own := ConsumersOf(u)
	var shared, foreign []string // deliver subjects
	for c, deliverSubject := range a.protected {
		if slices.ContainsFunc(own, func(o rights.Consumer) bool { return o.Covers(c) }) {
			shared = append(shared, deliverSubject)
			continue
		}
		foreign = append(foreign, deliverSubject)
		if slices.ContainsFunc(g.readable, func(stream string) bool { return server.SubjectsCollide(stream, c.Stream) }) {
			g.publish.Deny = append(g.publish.Deny, readerRequests(c)...)
		}
	}
	for _, subject := range shared {
		if subject != "" {
			g.subscribe.Allow = append(g.subscribe.Allow, subject)
		}
	}
	for _, subject := range foreign {
		if subject != "" && overlaps(u.Subscribe, subject) && !slices.Contains(shared, subject) && !slices.Contains(u.Subscribe, subject) {
			g.subscribe.Deny = append(g.subscribe.Deny, subject)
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

// inspect allows the requests with which clients find a stream before they use it.
func (g *grants) inspect(stream string) {
	g.allow(api+"INFO", api+"STREAM.NAMES", api+"STREAM.INFO."+stream)
}

// consume allows receiving from a consumer that exists.
func (g *grants) consume(c rights.Consumer) {
	g.inspect(c.Stream)
	g.allow(api+"CONSUMER.INFO."+tokens(c), api+"CONSUMER.MSG.NEXT."+tokens(c))
	g.allow(responses(c)...)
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

// read allows getting messages, and using consumers. Clients choose random names for those.
func (g *grants) read(stream string) {
	g.readable = append(g.readable, stream)
	every := rights.Consumer{Stream: stream, Name: "*"}
	g.inspect(stream)
	g.allow(api+"STREAM.MSG.GET."+stream, api+"DIRECT.GET."+stream, api+"DIRECT.GET."+stream+".>", api+"CONSUMER.INFO."+tokens(every))
	g.allow(api + "CONSUMER.CREATE." + stream) // it takes the consumer's name from its payload
	g.allow(readerRequests(every)...)
	g.allow(responses(every)...)
}

// readerRequests create, change, pull from and delete a consumer.
func readerRequests(c rights.Consumer) []string {
	const prefix = api + "CONSUMER."
	names := tokens(c)
	return []string{
		prefix + "CREATE." + names, prefix + "CREATE." + names + ".>", prefix + "DURABLE.CREATE." + names,
		prefix + "MSG.NEXT." + names, prefix + "DELETE." + names,
	}
}

// readBucket allows reading the key-value bucket and the object store of a name. A wildcard cannot match a part of a
// token, so the permission for every bucket covers every stream. Package rights refuses the others.
func (g *grants) readBucket(bucket string) {
	if bucket == "*" {
		g.read("*")
		return
	}
	g.read("KV_" + bucket)
	g.read("OBJ_" + bucket)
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
