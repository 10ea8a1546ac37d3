package mqttport

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/bus"
	"holdfast/node/internal/embedding/natsprivate"
	"holdfast/node/internal/serving/broker/device"
)

// refreshInterval is how often a router that is in use looks for changes of which the server gives no notice: an
// account that comes with a JWT, or a cluster name that the members negotiate.
const refreshInterval = time.Second

// Account is what a router must know about the node's link to its account.
type Account struct {
	Group       string // bus.Local.Group
	LinkCluster string // bus.Options.LeafCluster
}

// interest is a pattern and a group of Listen.
type interest struct {
	pattern, group string
	isOfPeers      bool // see peers.go
}

// router implements device.Router.
type router struct {
	port        *Port
	name        string // of the account, as the server knows it
	machineName string
	account     Account
	mark        *bus.LoggedMark
	inbox       string
	outbox      outbox
	recent      recentMessages

	attached atomic.Pointer[attachment] // nil until the router is used, and while the account is missing

	mu        sync.Mutex
	isUsed    bool
	interests map[interest]uint64 // the number of each one's subscriptions
	lastID    uint64
}

// attachment joins a router to one instance of its account.
type attachment struct {
	injectors
	subscriber  natsprivate.Subscriber
	cluster     string // the name of the NATS cluster
	hasGateways bool
	// These receive the interests without a group. A pattern that begins with a wildcard matches no topic with $ (MQTT-4.7.2-1).
	literal, wild natsprivate.Receiver
}

// Router returns the router of an account, which has the server's name here.
func (p *Port) Router(account string) device.Router { return p.routerOf(account) }

func (p *Port) routerOf(account string) *router {
	if r, found := p.routers.Load(account); found {
		return r.(*router)
	}
	described := p.opts.Describe(account)
	r, _ := p.routers.LoadOrStore(account, &router{
		port: p, name: account, machineName: p.opts.MachineName(account), account: described,
		mark: bus.NewLoggedMark(described.Group), inbox: "_INBOX." + rand.Text() + ".", interests: map[interest]uint64{},
	})
	return r.(*router)
}

func (p *Port) refreshRouters() {
	for _, value := range p.routers.Range {
		r := value.(*router)
		r.mu.Lock()
		r.refresh()
		r.mu.Unlock()
		r.followImports()
	}
}

func (r *router) Inbox() string { return r.inbox }

func (r *router) Route(m *device.Message) { r.outbox.add(r, nil, m, 0) }

func (r *router) Listen(pattern, group string, listens bool) {
	r.listen(interest{pattern: pattern, group: group}, listens)
}

func (r *router) listen(key interest, listens bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.use()
	a := r.attached.Load()
	id, exists := r.interests[key]
	switch {
	case listens && !exists:
		r.lastID++
		r.interests[key] = r.lastID
		if a != nil {
			r.subscribe(a, key, r.lastID)
		}
	case !listens && exists:
		delete(r.interests, key)
		if a != nil {
			a.unsubscribe(key, id)
		}
	}
}

// followImports renews the interests whose stream imports have changed. It takes the lock for one at a time, because the
// loop needs it too.
func (r *router) followImports() {
	r.mu.Lock()
	a, keys := r.attached.Load(), slices.Collect(maps.Keys(r.interests))
	r.mu.Unlock()
	if a == nil {
		return
	}
	outdated := a.subscriber.Outdated()
	for _, key := range keys {
		if slices.ContainsFunc(subjectsOf(key.pattern), func(subject string) bool { return outdated[subject] }) {
			r.renew(key)
		}
	}
}

// renew subscribes before it unsubscribes, so that other servers see no gap in the interest. Meanwhile recentMessages or
// the queue group keeps a message from arriving twice.
func (r *router) renew(key interest) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.attached.Load()
	oldID, exists := r.interests[key]
	if a == nil || !exists {
		return
	}
	r.lastID++
	r.interests[key] = r.lastID
	r.subscribe(a, key, r.lastID)
	a.unsubscribe(key, oldID)
}

// attachment returns nil if the server does not run, or lacks the account.
func (r *router) attachment() *attachment {
	if a := r.attached.Load(); a != nil {
		return a
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.use()
	return r.attached.Load()
}

// use needs the lock.
func (r *router) use() {
	if !r.isUsed {
		r.isUsed = true
		go r.watch()
	}
	if r.attached.Load() == nil {
		r.refresh()
	}
}

func (r *router) watch() {
	ticker := time.NewTicker(refreshInterval)
	defer ticker.Stop()
	for {
		select {
		case <-r.port.stopping:
			return
		case <-ticker.C:
			r.mu.Lock()
			r.refresh()
			r.mu.Unlock()
		}
	}
}

// refresh attaches the router anew if its attachment is outdated. It needs the lock.
func (r *router) refresh() {
	s := r.port.nats.Load()
	if s == nil || !r.isUsed {
		return
	}
	account, cluster := natsprivate.Loaded(s, r.name), s.ClusterName()
	if old := r.attached.Load(); old != nil {
		if old.account == account && old.cluster == cluster {
			return
		}
		old.subscriber.Close()
	}
	if account == nil {
		r.attached.Store(nil)
		return
	}
	a := &attachment{
		injectors: injectors{
			server: s, account: account, own: natsprivate.NewInjector(s, account), ofLinks: map[natsprivate.Sender]bool{},
		},
		subscriber: natsprivate.NewSubscriber(s, account), cluster: cluster,
		hasGateways: natsprivate.CurrentOptions(s).Gateway.Name != "",
	}
	a.literal, a.wild = r.receiver(a, interest{}, false), r.receiver(a, interest{}, true)
	for key, id := range r.interests {
		r.subscribe(a, key, id)
	}
	r.attached.Store(a)
}

func (r *router) subscribe(a *attachment, key interest, id uint64) {
	isWild := key.pattern == ">" || key.pattern == "*" || strings.HasPrefix(key.pattern, "*.")
	receiver, queue := a.literal, ""
	switch {
	case key.isOfPeers:
		receiver = r.peersReceiver(a)
	case key.group != "":
		receiver, queue = r.receiver(a, key, isWild), r.queueOf(a, key)
	case isWild:
		receiver = a.wild
	}
	for index, subject := range subjectsOf(key.pattern) {
		if err := a.subscriber.Subscribe(subscriptionID(id, index), subject, queue, receiver); err != nil {
			r.port.log.warn("MQTT devices miss NATS messages, because the NATS server has refused a subscription", "subject", subject, "error", err)
		}
	}
}

func (a *attachment) unsubscribe(key interest, id uint64) {
	for index := range subjectsOf(key.pattern) {
		a.subscriber.Unsubscribe(subscriptionID(id, index))
	}
}

// subjectsOf returns the NATS subscriptions for a pattern whose last token > also matches its parent.
func subjectsOf(pattern string) []string {
	if parent, found := strings.CutSuffix(pattern, ".>"); found {
		return []string{pattern, parent}
	}
	return []string{pattern}
}

func subscriptionID(id uint64, index int) string { return strconv.FormatUint(2*id+uint64(index), 36) }

// queueOf returns the queue group of a shared subscription. The server merges groups of one name, whatever their subjects.
// Clusters with the default name have the same Group, but connected NATS clusters have different names.
func (r *router) queueOf(a *attachment, key interest) string {
	cluster := a.cluster
	if cluster == "" {
		cluster = a.server.ID()
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", cluster, r.account.Group, key.pattern, key.group))
	return fmt.Sprintf("mqtt-%x", sum[:12])
}

// receiver returns the function for an interest with a group, or for all those without one.
func (r *router) receiver(a *attachment, key interest, isWild bool) natsprivate.Receiver {
	return natsprivate.NewReceiver(func(from natsprivate.Sender, subject, reply string, header, payload []byte) {
		switch {
		case isWild && strings.HasPrefix(subject, "$"):
		case strings.HasPrefix(reply, "$JS.ACK.") || strings.HasPrefix(reply, "$JS.FC."):
		case r.mark.IsIn(header, a.server, subject, reply != ""):
		case key.group == "" && (a.isOfLink(from) || r.recent.repeats(from.Serial(), subject)):
		default:
			r.hear(device.Input{Kind: device.Heard, Pattern: key.pattern, Group: key.group}, subject, reply, header, payload)
		}
	})
}

// heardOverheadBytes is about what an Input and its Message take.
const heardOverheadBytes = 384

// hear gives the broker an input with a copy of a message.
func (r *router) hear(in device.Input, subject, reply string, header, payload []byte) {
	p, size := r.port, len(header)+len(payload)
	if p.heard.Load() > p.limits.heardBytes {
		p.log.warn("MQTT devices miss NATS messages, because those arrive faster than this node can deliver them", "subject", subject)
		return
	}
	p.heard.Add(int64(size + len(subject) + heardOverheadBytes))
	content := append(append(make([]byte, 0, size), header...), payload...)
	in.Message = &device.Message{Subject: subject, Reply: reply, Header: content[:len(header):len(header)], Payload: content[len(header):]}
	p.opts.Inputs(r.machineName, []device.Input{in})
	p.opts.Wake()
}

// maxRecentSenders is the number of senders in a generation of recentMessages.
const maxRecentSenders = 4096

// recentMessages has the last message of each sender. The server calls all matching subscriptions for one message
// before it takes the sender's next.
type recentMessages struct {
	mu         sync.Mutex
	young, old map[uint64]recentMessage // by connection
}

// recentMessage has several subjects if imports give a message more than one name.
type recentMessage struct {
	number   uint64
	subjects []string
}

// repeats reports whether another subscription has just got the same message.
func (rs *recentMessages) repeats(serial natsprivate.Serial, subject string) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	last, found := rs.young[serial.Connection]
	if !found {
		last = rs.old[serial.Connection]
		if rs.young == nil || len(rs.young) >= maxRecentSenders {
			rs.young, rs.old = map[uint64]recentMessage{}, rs.young
		}
	}
	if last.number != serial.Message {
		last = recentMessage{serial.Message, last.subjects[:0]}
	}
	isRepeated := slices.Contains(last.subjects, subject)
	if !isRepeated {
		last.subjects = append(last.subjects, subject)
	}
	rs.young[serial.Connection] = last
	return isRepeated
}
