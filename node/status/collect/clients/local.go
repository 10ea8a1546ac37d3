package clients

import (
	"cmp"
	"iter"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker"
	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/nodestatus"
)

// maxNameBytes bounds the name of a NATS client, and the names in a failed login. They are parts of a client's ID.
const maxNameBytes = 200

var versions = map[packet.Version]string{packet.V31: "3.1", packet.V311: "3.1.1", packet.V5: "5"}

// record is an open or an ended connection of this member.
type record struct {
	Connection
	account        string // "" for a failed login whose account is unknown
	protocol, name string
	traffic        nodestatus.Traffic
	// counter names the counts in traffic. The broker adds those of an open connection to the heir when the connection ends.
	counter, heir counter
	connection    counter // the same before and after its end
}

// scan is one pass over the connections of this member.
type scan struct {
	isWanted func(*record) bool
	// devices yields the connections of an account's broker. It may leave out those that neither isWanted nor skip needs.
	devices func(account string, b *broker.Broker) iter.Seq[broker.Peer]
	skip    func(*record) // gets the connections that are not wanted
}

func allDevices(_ string, b *broker.Broker) iter.Seq[broker.Peer] { return b.Peers() }

// records returns the wanted connections of all accounts at this member, without their rates. The loop calls the functions
// of the scan too, and they must not keep a record.
func (d *Directory) records(s scan) ([]record, error) {
	var r record // one for all connections, so that a skipped one allocates nothing
	keeps := func() bool {
		if s.isWanted(&r) {
			return true
		}
		s.skip(&r)
		return false
	}
	// A skipped connection gives nil, so that it counts too, and no turn of the loop grows with the fleet.
	devices, err := streamstats.Gather(d.Loop, func(*machine.Machine) iter.Seq[*record] {
		at := streamstats.MomentOf(d.Clock)
		return func(yield func(*record) bool) {
			for _, account := range d.brokerAccounts() {
				b := d.Broker(account)
				if b == nil { // the member may have stopped it between two turns
					continue
				}
				for p := range s.devices(account, b) {
					var kept *record
					if r = d.recordOfDevice(account, &p, at); keeps() {
						kept = new(r)
					}
					if !yield(kept) {
						return
					}
				}
			}
		}
	}, func(r *record) *record { return r })
	if err != nil {
		return nil, err
	}
	devices = slices.DeleteFunc(devices, func(r *record) bool { return r == nil })
	// A connection that ends meanwhile may be reported twice, and must count once.
	records := make([]record, 0, len(devices))
	places := make(map[counter]int, len(devices))
	add := func(r record) {
		if place, isListed := places[r.connection]; !isListed {
			places[r.connection] = len(records)
			records = append(records, r)
		} else if !r.Ended.IsZero() {
			records[place] = r
		}
	}
	for _, device := range devices {
		add(*device)
	}
	for info := range d.Server.Clients() {
		// The server also has a record of each connection of the broker. Only a failed login is news.
		if info.Type == MQTT && !isFailedLogin(&info) {
			continue
		}
		if r = d.recordOfServer(&info); keeps() {
			perSecond, slowed, dropped := d.Server.ThrottleOf(info.Cid)
			r.traffic.RateLimit, r.traffic.Slowed, r.traffic.Dropped = float64(perSecond), slowed, dropped
			add(r)
		}
	}
	return records, nil
}

// brokerAccounts must run on the loop. It returns the names that the NATS server uses.
func (d *Directory) brokerAccounts() (names []string) {
	for _, name := range d.Accounts() {
		names = append(names, cmp.Or(name, server.DEFAULT_GLOBAL_ACCOUNT))
	}
	return names
}

func (d *Directory) recordOfDevice(account string, p *broker.Peer, at streamstats.Moment) record {
	t := &p.Traffic
	r := record{
		Connection: Connection{Member: d.Name, User: d.Server.UserOf(p.User), Address: p.Address, Version: versions[p.Version], Since: at.Date(p.Since)},
		account:    account, protocol: MQTT, name: p.ClientID, connection: counter{account: account, number: p.Number},
		traffic: nodestatus.Traffic{
			In:  nodestatus.Flow{Messages: t.MessagesIn, Bytes: t.BytesIn},
			Out: nodestatus.Flow{Messages: t.MessagesOut, Bytes: t.BytesOut},

			Missed:    t.Missed,
			RateLimit: float64(p.Limit.PerSecond), Slowed: p.Limit.Slowed, Dropped: p.Limit.Dropped,
		},
	}
	if t.MessagesIn > 0 {
		r.traffic.LastMessage = at.Date(t.LastIn)
	}
	ended := counter{account: account, user: p.User}
	if !p.IsNamedByHost {
		ended.clientID = p.ClientID
	}
	if p.Why == "" {
		r.counter, r.heir = r.connection, ended
	} else {
		r.counter, r.Ended, r.Reason = ended, at.Date(p.EndedAt), p.Why
	}
	return r
}

func isFailedLogin(info *server.ConnInfo) bool {
	return info.Reason == server.AuthenticationViolation.String()
}

func (d *Directory) recordOfServer(info *server.ConnInfo) record {
	r := record{
		Connection: Connection{
			Member: d.Name, User: d.Server.UserOf(info.AuthorizedUser), Address: net.JoinHostPort(info.IP, strconv.Itoa(info.Port)),
			Version: shorten(strings.TrimSpace(info.Lang + " " + info.Version)), Since: info.Start.UTC(), serverID: info.Cid,
		},
		account: info.Account, protocol: NATS, name: shorten(info.Name), counter: counter{number: info.Cid}, connection: counter{number: info.Cid},
		traffic: nodestatus.Traffic{
			In:  nodestatus.Flow{Messages: uint64(info.InMsgs), Bytes: uint64(info.InBytes)},
			Out: nodestatus.Flow{Messages: uint64(info.OutMsgs), Bytes: uint64(info.OutBytes)},
		},
	}
	if info.Stop != nil {
		r.Ended, r.Reason = info.Stop.UTC(), strings.ToLower(info.Reason)
	}
	if info.Type == MQTT {
		r.protocol, r.name = MQTT, info.MQTTClient
	}
	if isFailedLogin(info) { // nothing has checked these names
		r.name, r.User = shorten(r.name), shorten(r.User)
	}
	return r
}

// collect returns the connections of this member that a query selects. It is complete only for the clients of listing.first.
func (d *Directory) collect(q Query) (*listing, error) {
	isOnlyAccount := !d.Server.HasOtherAccounts(q.Account)
	read := func(skip func(*record), showsAll bool) ([]record, error) {
		page := &selection{Query: q}
		s := scan{skip: skip, devices: page.devices, isWanted: func(r *record) bool {
			return (r.account == q.Account || r.account == "" && isOnlyAccount) && page.admits(r.protocol, r.name, &r.Connection)
		}}
		if showsAll {
			s.devices = allDevices
		}
		return d.records(s)
	}
	var records []record
	var err error
	if q.WithTraffic {
		records, err = d.sampler.measure(read)
	} else {
		records, err = read(func(*record) {}, false)
	}
	if err != nil {
		return nil, err
	}
	l := newListing(q)
	for i := range records {
		l.addRecord(&records[i])
	}
	if q.User == "" { // a user of Mosquitto's files is not the caller who has the same name
		for _, r := range d.Server.RefusedLogins(q.Account) {
			when := r.Time.UTC()
			c := Connection{Member: d.Name, User: r.User, Address: r.Address, Since: when, Ended: when, Reason: r.Reason}
			l.addRecord(&record{Connection: c, protocol: MQTT, name: r.ClientID})
		}
	}
	return l, nil
}

func shorten(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxNameBytes)], "") }

// listHere returns this member's part of a page, or of one client.
func (d *Directory) listHere(q Query) ([]*Client, error) {
	l, err := d.collect(q)
	if err != nil {
		return nil, err
	}
	clients := l.first()
	if q.ID == "" || len(clients) == 0 {
		return clients, nil
	}
	for i := range clients[0].Connections {
		if err := d.addSubscriptions(q.Account, clients[0].Name, &clients[0].Connections[i]); err != nil {
			return nil, err
		}
	}
	return clients, nil
}

func (d *Directory) addSubscriptions(account, name string, c *Connection) error {
	if c.serverID != 0 {
		subjects := d.Server.SubscriptionsOf(c.serverID)
		c.SubscriptionCount = len(subjects)
		for _, subject := range subjects[:min(len(subjects), maxSubscriptions)] {
			c.Subscriptions = append(c.Subscriptions, nodestatus.Subscription{Filter: subject})
		}
		return nil
	}
	found, err := streamstats.VisitOnce(d.Loop, func(*machine.Machine) (found Connection) {
		if b := d.Broker(account); b != nil {
			first, count := b.Subscriptions(name, maxSubscriptions)
			found.SubscriptionCount = count
			for _, sub := range first {
				filter := natsmap.Filter{Pattern: sub.Pattern, Group: sub.Group}
				found.Subscriptions = append(found.Subscriptions, nodestatus.Subscription{Filter: filter.String(), QoS: sub.QoS})
			}
		}
		return found
	})
	c.SubscriptionCount, c.Subscriptions = found.SubscriptionCount, found.Subscriptions
	return err
}

// disconnectHere closes this member's connections of the client with the query's ID, and returns their number.
func (d *Directory) disconnectHere(q Query) (closed int, err error) {
	l, err := d.collect(q)
	if err != nil || l.byID[q.ID] == nil {
		return 0, err
	}
	client := l.byID[q.ID]
	for _, c := range client.Connections {
		var wasOpen bool
		if c.serverID != 0 {
			wasOpen = d.Server.DisconnectClient(c.serverID)
		} else {
			wasOpen, err = streamstats.VisitOnce(d.Loop, func(*machine.Machine) bool {
				b := d.Broker(q.Account)
				return b != nil && b.Disconnect(client.Name)
			})
		}
		if err != nil {
			return closed, err
		}
		if wasOpen {
			closed++
		}
	}
	return closed, nil
}
