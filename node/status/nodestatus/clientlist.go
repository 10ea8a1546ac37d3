package nodestatus

import (
	"cmp"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"holdfast/internal/mosquitto/conf"
)

// Traffic has the counters of a client. They include the ended connections that its member still remembers.
type Traffic struct {
	In  Flow `json:"in"` // from the client
	Out Flow `json:"out"`
	// LastMessage is when a device has last published. NATS clients have no such time.
	LastMessage time.Time `json:"last_message,omitzero"`
	// Missed counts the messages with QoS 0 that were dropped for a device, because it has read too slowly.
	Missed uint64 `json:"missed_messages,omitempty"`

	// RateLimit is in messages a second, and 0 without a limit. Slowed and Dropped count messages from the client.
	RateLimit float64 `json:"max_messages_per_s,omitempty"`
	Slowed    uint64  `json:"slowed_messages,omitempty"`
	Dropped   uint64  `json:"dropped_messages,omitempty"`
}

// Flow is one direction of the Traffic. Bytes are those of the payloads, and with NATS of the headers too.
type Flow struct {
	Messages     uint64  `json:"messages"`
	Bytes        uint64  `json:"bytes"`
	MessagesPerS float64 `json:"messages_per_s"`
	BytesPerS    float64 `json:"bytes_per_s"`
}

// Add adds the traffic of another connection of the same client.
func (t *Traffic) Add(other *Traffic) {
	t.In.add(other.In)
	t.Out.add(other.Out)
	if other.LastMessage.After(t.LastMessage) {
		t.LastMessage = other.LastMessage
	}
	t.Missed += other.Missed
	t.RateLimit = max(t.RateLimit, other.RateLimit)
	t.Slowed += other.Slowed
	t.Dropped += other.Dropped
}

func (f *Flow) add(other Flow) {
	f.Messages += other.Messages
	f.Bytes += other.Bytes
	f.MessagesPerS += other.MessagesPerS
	f.BytesPerS += other.BytesPerS
}

// ClientRow is a client at one member. It describes the oldest open connection there, or else the last one that has ended.
type ClientRow struct {
	Account         string    `json:"account"`
	ID              string    `json:"id"` // as in the HTTP API
	Protocol        string    `json:"protocol"`
	Name            string    `json:"name"` // the client ID of MQTT
	User            string    `json:"user"`
	Member          string    `json:"member"`
	Address         string    `json:"address"`
	ConnectionCount int       `json:"connection_count"` // of open ones
	Since           time.Time `json:"since"`
	Ended           time.Time `json:"ended,omitzero"`
	Reason          string    `json:"reason,omitempty"`
	Traffic         Traffic   `json:"traffic"`
}

// rates returns the messages a second in and out.
func (c *ClientRow) rates() (in, out float64) {
	return c.Traffic.In.MessagesPerS, c.Traffic.Out.MessagesPerS
}

// busiestFirst prefers senders, because the subscribers of a client in a loop are at least as busy as the cause.
func busiestFirst(a, b ClientRow) int {
	aIn, aOut := a.rates()
	bIn, bOut := b.rates()
	return cmp.Or(cmp.Compare(bIn, aIn), cmp.Compare(bOut, aOut), cmp.Compare(a.ID, b.ID), cmp.Compare(a.Account, b.Account), cmp.Compare(a.Member, b.Member))
}

// ClientFilter selects clients. The zero value selects all that are connected, or that have a present rate.
type ClientFilter struct {
	Name, Account, User, Member, Protocol, IP string
	Match                                     string // a pattern for the name, with * and ?
	WithLeft                                  bool   // also the clients that have left
	Limit                                     int    // of rows; 0 for none
	// Averaged gives the rates since the first such request within the last minute, instead of those of the last second.
	Averaged bool
}

// CompilePattern returns the expression for a whole name that matches a pattern with * and ?.
func CompilePattern(pattern string) (*regexp.Regexp, error) {
	wildcards := strings.NewReplacer(`\\`, `\\`, `\*`, ".*", `\?`, ".")
	return regexp.Compile("(?s)^" + wildcards.Replace(regexp.QuoteMeta(pattern)) + "$")
}

func (f *ClientFilter) allows(c *ClientRow) bool {
	is := func(wanted, value string) bool { return wanted == "" || wanted == value }
	ip, _, _ := net.SplitHostPort(c.Address)                                                 // the address of a Unix socket has no IP
	isUser := is(f.User, c.User) || is(f.User, strings.TrimPrefix(c.User, conf.LoginPrefix)) // as in [[rate_limit]]
	return isUser && is(f.Name, c.Name) && is(f.Account, c.Account) && is(f.Member, c.Member) && is(f.Protocol, c.Protocol) && is(f.IP, ip)
}

// ClientList is the result of `holdfast clients`.
type ClientList struct {
	Clients []ClientRow `json:"clients"`
	// More counts the rows beyond the filter's limit, and Left those that only ClientFilter.WithLeft would select.
	More int `json:"more,omitempty"`
	Left int `json:"left,omitempty"`
	// Missing names the members that have not responded.
	Missing []string `json:"missing,omitempty"`
}

// Add adds the list of another member.
func (l *ClientList) Add(other *ClientList) {
	l.Clients = append(l.Clients, other.Clients...)
	l.More += other.More
	l.Left += other.Left
}

// Select keeps the rows that a filter selects, the busiest first. It fails for a pattern that is not UTF-8.
func (l *ClientList) Select(f *ClientFilter) error {
	pattern, err := CompilePattern(cmp.Or(f.Match, "*"))
	if err != nil {
		return fmt.Errorf("select the clients: %w", err)
	}
	kept := make([]ClientRow, 0, len(l.Clients))
	for _, c := range l.Clients {
		switch in, out := c.rates(); {
		case !f.allows(&c) || !pattern.MatchString(c.Name):
		case f.WithLeft || c.ConnectionCount > 0 || in > 0 || out > 0:
			kept = append(kept, c)
		default:
			l.Left++
		}
	}
	slices.SortFunc(kept, busiestFirst)
	if f.Limit > 0 && len(kept) > f.Limit {
		l.More += len(kept) - f.Limit
		kept = kept[:f.Limit]
	}
	l.Clients = kept
	return nil
}
