package clients

import (
	"encoding/hex"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"holdfast/node/status/nodestatus"
)

// The protocols.
const (
	NATS = "nats"
	MQTT = "mqtt"
)

// The states of a client.
const (
	Connected = "connected"
	Absent    = "absent" // it has a session
	Gone      = "gone"
)

// These bound the response about one client.
const (
	maxConnections   = 20
	maxSubscriptions = 200
)

// Client is an MQTT client ID, or all other connections with the same name, user and IP address. So a client that reconnects
// stays the same.
type Client struct {
	ID       string `json:"id"` // opaque; lists are in its order
	Protocol string `json:"protocol"`
	Name     string `json:"name"` // the client ID of MQTT
	User     string `json:"user"`
	// Connections has the oldest open ones; in a list, only one.
	ConnectionCount int                 `json:"connection_count"`
	Connections     []Connection        `json:"connections"`
	LastEnded       *Connection         `json:"last_ended,omitempty"`
	Session         *nodestatus.Session `json:"session,omitempty"`
	// Traffic is nil without Query.WithTraffic, and for a session whose connections are forgotten.
	Traffic *nodestatus.Traffic `json:"traffic"`
}

// Connection is an open or an ended connection.
type Connection struct {
	Member  string    `json:"member"`
	User    string    `json:"user"`
	Address string    `json:"address"`
	Version string    `json:"version,omitempty"` // of MQTT, or of the NATS library
	Since   time.Time `json:"since"`
	Ended   time.Time `json:"ended,omitzero"`
	Reason  string    `json:"reason,omitempty"` // why it has ended
	// The subscriptions of an open connection are only in the response about one client.
	SubscriptionCount int                       `json:"subscription_count,omitempty"`
	Subscriptions     []nodestatus.Subscription `json:"subscriptions,omitempty"`

	serverID uint64 // in this member's NATS server; 0 for a connection of the broker
}

// Query selects clients.
type Query struct {
	Account string // as the NATS server names it
	User    string // "" for all
	// ID selects one client in detail. Without it, the query is for a page.
	ID    string
	After string // the last ID of the previous page
	Match string // in lower case; a part of the name or the protocol, or of what else tells a client from others
	State string `json:"-"` // "" for all
	Limit int
	// WithTraffic asks for Client.Traffic, which may take a second.
	WithTraffic bool
}

// appendKey appends what tells a client from others. It begins with the name, so that lists are in that order.
func appendKey(key []byte, protocol, name string, c *Connection) []byte {
	var user, ip string
	if protocol == NATS || name == "" {
		user = c.User
		ip, _, _ = net.SplitHostPort(c.Address) // the address of a socket has a port
	}
	key = append(key, name...)
	for _, part := range [...]string{protocol, user, ip} {
		key = append(append(key, 0), part...)
	}
	return key
}

// clientIDOf returns the MQTT client ID that a Client.ID stands for.
func clientIDOf(id string) (clientID string, isMQTT bool) {
	key, err := hex.DecodeString(id)
	clientID, isMQTT = strings.CutSuffix(string(key), string(appendKey(nil, MQTT, "-", nil)[1:]))
	return clientID, isMQTT && err == nil
}

// listing collects the clients that a query selects.
type listing struct {
	selection
	byID map[string]*Client
}

func newListing(q Query) *listing {
	return &listing{selection: selection{Query: q}, byID: map[string]*Client{}}
}

// client returns the client with a connection or session of that user, or nil if the query does not select it.
func (l *listing) client(protocol, name string, c *Connection) *Client {
	if !l.selects(protocol, name, c) {
		return nil
	}
	return l.need(string(l.id), protocol, name)
}

func (l *listing) need(id, protocol, name string) *Client {
	if l.byID[id] == nil {
		l.byID[id] = &Client{ID: id, Protocol: protocol, Name: name, Connections: []Connection{}}
	}
	return l.byID[id]
}

func (l *listing) addRecord(r *record) {
	client := l.client(r.protocol, r.name, &r.Connection)
	if client == nil {
		return
	}
	if l.WithTraffic {
		client.addTraffic(&r.traffic)
	}
	if r.Ended.IsZero() {
		client.ConnectionCount++
		client.Connections = append(client.Connections, r.Connection)
	} else {
		client.noteEnded(&r.Connection)
	}
}

func (l *listing) addSession(s *nodestatus.Session) {
	if client := l.client(MQTT, s.ClientID, &Connection{User: s.User}); client != nil {
		s.Subscriptions = s.Subscriptions[:min(len(s.Subscriptions), maxSubscriptions)]
		client.Session = s
	}
}

// merge adds what another member knows of a client.
func (l *listing) merge(part *Client) {
	client := l.need(part.ID, part.Protocol, part.Name)
	if part.Traffic != nil {
		client.addTraffic(part.Traffic)
	}
	client.ConnectionCount += part.ConnectionCount
	client.Connections = append(client.Connections, part.Connections...)
	if part.LastEnded != nil {
		client.noteEnded(part.LastEnded)
	}
}

func (c *Client) addTraffic(part *nodestatus.Traffic) {
	if c.Traffic == nil {
		c.Traffic = &nodestatus.Traffic{}
	}
	c.Traffic.Add(part)
}

func (c *Client) hideFilters(filters []string) {
	for i := range c.Connections {
		one := &c.Connections[i]
		listed := len(one.Subscriptions)
		one.Subscriptions = slices.DeleteFunc(one.Subscriptions, func(sub nodestatus.Subscription) bool { return slices.Contains(filters, sub.Filter) })
		one.SubscriptionCount -= listed - len(one.Subscriptions)
	}
}

func (c *Client) state() string {
	switch {
	case c.ConnectionCount > 0, c.Session != nil && c.Session.Connected:
		return Connected
	case c.Session != nil:
		return Absent
	}
	return Gone
}

func (c *Client) noteEnded(ended *Connection) {
	if c.LastEnded == nil || ended.Ended.After(c.LastEnded.Ended) {
		c.LastEnded = ended
	}
}

// first returns the clients of the page, and one more if there is one.
func (l *listing) first() []*Client {
	ids := slices.Sorted(maps.Keys(l.byID))
	shown := 1
	if l.ID != "" {
		shown = maxConnections
	}
	clients := []*Client{}
	for _, id := range ids[:min(len(ids), l.Limit+1)] {
		c := l.byID[id]
		slices.SortFunc(c.Connections, func(a, b Connection) int { return a.Since.Compare(b.Since) })
		c.Connections = c.Connections[:min(len(c.Connections), shown)]
		c.User = c.presentUser()
		clients = append(clients, c)
	}
	return clients
}

func (c *Client) presentUser() string {
	switch {
	case len(c.Connections) > 0:
		return c.Connections[0].User
	case c.Session != nil:
		return c.Session.User
	case c.LastEnded != nil:
		return c.LastEnded.User
	}
	return ""
}
