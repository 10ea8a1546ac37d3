package ratelimit

import (
	"sync/atomic"
	"time"
)

// Protocol is the way by which a client publishes.
type Protocol uint8

// The values of Protocol.
const (
	NATS Protocol = iota
	MQTT
	HTTP
)

var protocolNames = [...]string{NATS: "nats", MQTT: "mqtt", HTTP: "http"}

// Identity names a bucket. Clients with the same Identity share one.
type Identity struct {
	Protocol       Protocol
	Account, Login string // the login may be an nkey
	Name           string // an MQTT client ID, or the name of a NATS connection
	Connection     uint64 // tells connections of one name apart; 0 if a reconnect is to find the same bucket
}

// Counts are the messages above a limit. A dropped message of HTTP was refused.
type Counts struct{ Slowed, Dropped uint64 }

type counters struct{ slowed, dropped atomic.Uint64 }

func (c *counters) load() Counts { return Counts{c.slowed.Load(), c.dropped.Load()} }

// Client is the limit of one connection. It is safe for concurrent use, and needs no closing.
type Client struct {
	limits *Limits
	who    Identity
	match  atomic.Pointer[match]
	counts counters
}

// match is a client's rate under one set of rules.
type match struct {
	rules     *ruleSet
	perSecond int
}

// NewClient returns a Client that follows every later Set.
func (ls *Limits) NewClient(who Identity) *Client { return &Client{limits: ls, who: who} }

// Rate returns the limit in messages per second, or 0 for none. It takes no lock.
func (c *Client) Rate() int {
	rules := c.limits.rules.Load()
	if rules == nil {
		return 0
	}
	m := c.match.Load()
	if m == nil || m.rules != rules {
		m = &match{rules, rules.rateOf(c.who)}
		c.match.Store(m)
	}
	return m.perSecond
}

// Take returns 0 if one message may pass, and charges it. Otherwise it returns a delay of at most a second. The caller then
// either calls Drop, or Wait and Take again.
func (c *Client) Take() (delay time.Duration) {
	if rate := c.Rate(); rate > 0 {
		return c.limits.take(c.who, rate)
	}
	return 0
}

// Wait counts a slowed message, and sleeps for the delay of Take. New rules end the sleep early. So does the closing of cancel,
// which may be nil.
func (c *Client) Wait(delay time.Duration, cancel <-chan struct{}) {
	c.counts.slowed.Add(1)
	c.limits.counts[c.who.Protocol].slowed.Add(1)
	m := c.match.Load() // of the rules that have caused the delay
	if m == nil {
		return
	}
	select {
	case <-time.After(delay):
	case <-m.rules.replaced:
	case <-cancel:
	}
}

// Drop counts a message that the caller drops or refuses.
func (c *Client) Drop() {
	c.counts.dropped.Add(1)
	c.limits.counts[c.who.Protocol].dropped.Add(1)
}

// Counts returns the messages that this Client has slowed and dropped.
func (c *Client) Counts() Counts { return c.counts.load() }
