package clients

import (
	"iter"
	"net"
	"strconv"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/serving/broker"
	"holdfast/node/internal/status/collect/streamstats"
	"holdfast/node/internal/status/nodestatus"
	"holdfast/node/machine"
)

// maxNameBytes bounds the name of a NATS client, and the names in a failed login. They are parts of a client's ID.
const maxNameBytes = 200

var versions = map[packet.Version]string{packet.V31: "3.1", packet.V311: "3.1.1", packet.V5: "5"}

// collect returns all connections of this member that a query selects.
func (d *Directory) collect(q Query) (*listing, error) {
	l := newListing(q)
	var at streamstats.Moment
	var hasGateway bool
	peers, err := streamstats.Gather(d.Loop, func(*machine.Machine) iter.Seq[broker.Peer] {
		at, hasGateway = streamstats.MomentOf(d.Clock), d.HasGateway()
		if b := d.Broker(q.Account); b != nil {
			return b.Peers()
		}
		return func(func(broker.Peer) bool) {}
	}, func(p broker.Peer) broker.Peer { return p })
	if err != nil {
		return nil, err
	}
	for _, p := range peers {
		c := Connection{Member: d.Name, User: d.Server.UserOf(p.User), Address: p.Address, Version: versions[p.Version], Since: at.Date(p.Since)}
		if p.Why != "" {
			c.Ended, c.Reason = at.Date(p.EndedAt), p.Why
		}
		l.addConnection(MQTT, p.ClientID, c)
	}
	for _, info := range d.Server.ClientsOf(q.Account) {
		// The server also has a record of each connection of the broker. Only a failed login is news.
		if info.Type != MQTT || hasGateway || isFailedLogin(info) {
			d.addServerConnection(l, info)
		}
	}
	if q.User == "" { // a user of Mosquitto's files is not the caller who has the same name
		for _, r := range d.Server.RefusedLogins(q.Account) {
			when := r.Time.UTC()
			l.addConnection(MQTT, r.ClientID, Connection{Member: d.Name, User: r.User, Address: r.Address, Since: when, Ended: when, Reason: r.Reason})
		}
	}
	return l, nil
}

func isFailedLogin(info *server.ConnInfo) bool {
	return info.Reason == server.AuthenticationViolation.String()
}

func (d *Directory) addServerConnection(l *listing, info *server.ConnInfo) {
	c := Connection{
		Member: d.Name, User: d.Server.UserOf(info.AuthorizedUser), Address: net.JoinHostPort(info.IP, strconv.Itoa(info.Port)),
		Version: shorten(strings.TrimSpace(info.Lang + " " + info.Version)), Since: info.Start.UTC(), serverID: info.Cid,
	}
	if info.Stop != nil {
		c.Ended, c.Reason = info.Stop.UTC(), strings.ToLower(info.Reason)
	}
	clientID := info.MQTTClient
	if isFailedLogin(info) { // nothing has checked these names
		clientID = shorten(clientID)
		c.User = shorten(c.User)
	}
	if info.Type == MQTT {
		l.addConnection(MQTT, clientID, c)
	} else {
		l.addConnection(NATS, shorten(info.Name), c)
	}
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
