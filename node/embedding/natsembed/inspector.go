package natsembed

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/mqtt/mqttport"
	"holdfast/node/nats/bus"
	"holdfast/node/nats/natsprivate"
	"holdfast/node/serving/rights"
)

// refusalPause is the shortest time between two log lines of an inspector.
const refusalPause = 5 * time.Second

// inspector checks the reply subject, the schedule and the rollup of each message that a restricted user of one account sends.
// The server is already routing the message, so the inspector overwrites a refused value. A response then goes to a subject
// of underscores, and a stream refuses the header as invalid. It also tells the link whether a client may acknowledge the
// job that its publish names, and shows each message to the throttle, the ackBorder and the MQTT port.
type inspector struct {
	account  string
	opts     Options
	throttle *throttle
	border   *ackBorder // nil without leaf links

	users    atomic.Pointer[restricted]
	devices  atomic.Pointer[mqttport.Inspector]
	received receivedReplies
	loggedAt atomic.Pointer[time.Time]

	mu         sync.Mutex // the keeper and the loop both start the inspection
	server     *server.Server
	link       *bus.Link
	isRequired bool
	started    bool
}

// inspected is a message that the server is routing. Reply and header alias the server's buffer.
type inspected struct {
	server        *server.Server
	account       *server.Account
	subject       string
	reply, header []byte
}

// follow takes the users of a configuration. An account pays for the inspection only once it has a restricted user, or once
// the cluster has devices or the node a rate limit, or after require.
func (in *inspector) follow(srv *server.Server, link *bus.Link, users restricted) {
	in.received.follow(users.table)
	if in.border != nil {
		in.border.follow(users.table)
	}
	in.users.Store(&users)
	in.mu.Lock()
	defer in.mu.Unlock()
	in.server, in.link = srv, link
	in.startIfNeeded()
}

// require is called when the account has a consumer that lets a publish acknowledge its jobs, or senders to slow.
func (in *inspector) require() {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.isRequired = true
	in.startIfNeeded()
}

// guardDevices is called when the cluster has had an MQTT client.
func (in *inspector) guardDevices(inspect mqttport.Inspector) {
	in.devices.Store(&inspect)
	in.mu.Lock()
	defer in.mu.Unlock()
	in.startIfNeeded()
}

// startIfNeeded needs the lock.
func (in *inspector) startIfNeeded() {
	if in.started || in.server == nil {
		return
	}
	srv, link, users := in.server, in.link, in.users.Load()
	account := natsprivate.Loaded(srv, in.account)
	isNeeded := in.isRequired || in.devices.Load() != nil || len(users.byUser)+len(users.byNkey) > 0 || in.opts.RateLimits.HasRules()
	if account == nil || !isNeeded {
		return
	}
	in.started = true
	natsprivate.Inspect(srv, account, func(from natsprivate.Sender, subject string, reply, header, payload []byte) {
		in.throttle.pace(from, in.account, subject, len(subject)+len(reply)+len(header)+len(payload))
		if in.border != nil && in.border.mayLeadOut(subject) {
			in.checkResponse(from, subject)
		}
		if len(reply)+len(header) == 0 {
			return
		}
		in.inspect(link, from, inspected{server: srv, account: account, subject: subject, reply: reply, header: header})
		if inspect := in.devices.Load(); inspect != nil {
			(*inspect)(from, account, subject, reply, header, payload)
		}
	})
}

func (in *inspector) inspect(link *bus.Link, from natsprivate.Sender, m inspected) {
	users, namesJob := in.users.Load(), natsheader.HasAck(m.header)
	if !namesJob && len(users.byUser)+len(users.byNkey) == 0 {
		return
	}
	if in.border != nil {
		in.border.watch(from, m.reply, m.header)
	}
	u := users.userOf(from.Login())
	if reply := string(m.reply); !rights.IsOpenReply(reply) && in.admitReply(u, m) {
		in.received.add(m.subject, string(m.reply), u, time.Now())
	}
	if u != nil && len(m.header) > 0 && !u.WritesEverywhere() {
		in.checkHeader(u, m)
	}
	ownsSchedule := u != nil && natsheader.Value(m.header, server.JSSchedulePattern) != nil
	switch {
	case !namesJob && !ownsSchedule:
	case isImportedService(m.account, m.subject): // a label would keep the message from the queue groups behind the import
	case namesJob && from.IsClientOf(m.account):
		job := natsheader.Value(m.header, natsheader.Ack)
		sender := bus.JobSender{MayAck: from.MayPublish(string(job)), OwnsSchedule: ownsSchedule}
		if u != nil {
			sender.User = u.Name
		}
		link.NameJobSender(from, m.account, m.subject, job, sender)
	case ownsSchedule:
		link.NameOwner(from, m.account, m.subject, u.Name)
	}
}

// checkResponse is for an ack or a flow control response that may reach another cluster.
func (in *inspector) checkResponse(from natsprivate.Sender, subject string) {
	u := in.users.Load().userOf(from.Login())
	if u == nil {
		return
	}
	if err := in.border.check(from, u, subject); err != nil {
		in.logRefusal("refused an ack or a flow control response", err)
	}
}

// admitReply overwrites a reply subject that its sender may not name, and reports whether it has stayed. The user may be nil.
func (in *inspector) admitReply(u *rights.User, m inspected) bool {
	if u == nil || u.WritesEverywhere() {
		return true
	}
	mayBeStored := func(reply string) bool {
		return isMapped(m.account, reply) || isImportedService(m.account, reply) || len(in.streamsOf(m.server, reply)) > 0
	}
	// A router may ask several services. But one request must not open a stream to any number of its messages.
	reply := string(m.reply)
	isReceived, isRepeated := in.received.pass(u.Name, reply, time.Now())
	if isReceived && (!isRepeated || !mayBeStored(reply)) {
		return true
	}
	err := u.CheckResponse(reply, mayBeStored)
	if err != nil {
		in.refuse(m.reply, '_', err)
	}
	return err == nil
}

// checkHeader overwrites the values with which a stream would act beyond the user's table. To clients they are only text.
func (in *inspector) checkHeader(u *rights.User, m inspected) {
	u.CheckSchedule(m.header, in.streamOf, func(value []byte, why error) {
		if !natsprivate.ReachesOnlyClients(m.server, m.account, m.subject) || len(in.importingStreams(m.server, m.subject)) > 0 {
			in.refuse(value, '.', why)
		}
	})
	rollups := rights.WideRollups(m.subject, m.header)
	if len(rollups) == 0 {
		return
	}
	for _, into := range in.streamsOf(m.server, m.subject) {
		for _, value := range rollups {
			if err := rights.CheckRollup(u, into, m.subject, value); err != nil {
				in.refuse(value, '.', err)
			}
		}
	}
}

func (in *inspector) refuse(subject []byte, filler byte, why error) {
	for i := range subject {
		subject[i] = filler
	}
	in.logRefusal("refused a subject that a message names", why)
}

func (in *inspector) logRefusal(text string, why error) {
	if last := in.loggedAt.Load(); last == nil || time.Since(*last) >= refusalPause {
		in.loggedAt.Store(new(time.Now()))
		in.opts.Logger.Warn(text, "error", why)
	}
}

// isMapped reports whether a mapping passes the messages of a subject on. Like a service import, it can lead anywhere.
func isMapped(account *server.Account, subject string) bool {
	for source := range natsprivate.Mappings(account) {
		if server.SubjectMatchesFilter(subject, source) {
			return true
		}
	}
	return false
}

func isImportedService(account *server.Account, subject string) bool {
	_, services := natsprivate.Imports(account)
	return slices.ContainsFunc(services, func(one natsprivate.Import) bool { return server.SubjectMatchesFilter(subject, one.Local) })
}

// streamsOf returns the streams of this cluster that store a subject of this account.
func (in *inspector) streamsOf(srv *server.Server, subject string) []*server.StreamConfig {
	streams := in.importingStreams(srv, subject)
	if own := in.streamIn(in.account, subject); own != nil {
		streams = append(streams, own)
	}
	return streams
}

// importingStreams is streamsOf for the accounts that import the subject. Imports are not transitive.
func (in *inspector) importingStreams(srv *server.Server, subject string) (found []*server.StreamConfig) {
	for _, loaded := range natsprivate.Accounts(srv).Range {
		importer := loaded.(*server.Account)
		streams, _ := natsprivate.Imports(importer)
		for _, one := range streams {
			if one.Invalid || one.Exporter != in.account || !server.SubjectMatchesFilter(subject, one.Subject) {
				continue
			}
			local, err := importedAs(one, subject)
			if err != nil {
				found = append(found, &server.StreamConfig{}) // an unknown stream may store it
			} else if stream := in.streamIn(importer.Name, local); stream != nil {
				found = append(found, stream)
			}
		}
	}
	return found
}

// importedAs returns the name that a subject of a stream import has in the importing account.
func importedAs(one natsprivate.Import, subject string) (string, error) {
	if one.Local == one.Subject {
		return subject, nil
	}
	transform, err := server.NewSubjectTransform(one.Subject, one.Local)
	if err != nil {
		return "", err
	}
	return transform.Match(subject)
}

// streamOf implements rights.StreamFinder.
func (in *inspector) streamOf(subject string) string {
	if stream := in.streamIn(in.account, subject); stream != nil {
		return stream.Name
	}
	return ""
}

// streamIn returns the stream that stores a subject of an account, or nil. It waits for the loop, which never waits for a client.
func (in *inspector) streamIn(account, subject string) (config *server.StreamConfig) {
	_ = in.opts.OnLoop(func() { // it fails only if the node has stopped
		for _, a := range in.opts.Member().Machine().AccountsWithStreams() { // a lookup by name would create the account
			if a.Name() != machineName(account) {
				continue
			}
			if s := a.Match([]byte(subject)); s != nil {
				config = s.Config() // the machine never changes it in place
			}
		}
	})
	return config
}

// userOf returns the restricted user with a login, or nil.
func (r *restricted) userOf(user, nkey string) *rights.User {
	if name, found := r.byNkey[nkey]; found { // first, because a client with an nkey may send any user name
		return r.table[name]
	}
	return r.table[r.byUser[user]]
}
