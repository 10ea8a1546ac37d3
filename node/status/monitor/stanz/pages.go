package stanz

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"syscall"
	"time"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine"
	"holdfast/node/stan"
)

// heading begins every page but those of one client or channel.
type heading struct {
	ClusterID string    `json:"cluster_id"`
	ServerID  string    `json:"server_id"`
	Now       time.Time `json:"now"`

	DetailsHidden string `json:"details_hidden,omitempty"`
}

type totals struct {
	TotalMsgs  uint64 `json:"total_msgs"`
	TotalBytes uint64 `json:"total_bytes"`
}

type paging struct {
	Offset int `json:"offset"`
	Limit  int `json:"limit"`
	Count  int `json:"count"`
	Total  int `json:"total"`
}

type serverPage struct {
	heading
	Version       string    `json:"version"`
	Go            string    `json:"go"`
	State         string    `json:"state"`
	Role          string    `json:"role,omitempty"`
	NodeID        string    `json:"node_id,omitempty"`
	Start         time.Time `json:"start_time"`
	Uptime        string    `json:"uptime"`
	Clients       int       `json:"clients"`
	Subscriptions int       `json:"subscriptions"`
	Channels      int       `json:"channels"`
	totals
	InMsgs   int64  `json:"in_msgs"`
	InBytes  int64  `json:"in_bytes"`
	OutMsgs  int64  `json:"out_msgs"`
	OutBytes int64  `json:"out_bytes"`
	OpenFDs  int    `json:"open_fds,omitempty"`
	MaxFDs   uint64 `json:"max_fds,omitempty"`
}

type storePage struct {
	heading
	Type   string `json:"type"`
	Limits struct {
		MaxChannels int `json:"max_channels"`
		stanmap.Limits
		Channels map[string]stanmap.Limits `json:"channels,omitempty"`
	} `json:"limits"`
	totals
}

type clientsPage struct {
	heading
	paging
	Clients []*client `json:"clients"`
}

type client struct {
	ID            string                     `json:"id"`
	HBInbox       string                     `json:"hb_inbox"`
	SubsCount     int                        `json:"subs_count"`
	Subscriptions map[string][]*subscription `json:"subscriptions,omitempty"`
}

type channelsPage struct {
	heading
	paging
	Names    []string   `json:"names,omitempty"`
	Channels []*channel `json:"channels,omitempty"`
}

type channel struct {
	Name          string          `json:"name"`
	Msgs          uint64          `json:"msgs"`
	Bytes         uint64          `json:"bytes"`
	FirstSeq      uint64          `json:"first_seq"`
	LastSeq       uint64          `json:"last_seq"`
	SubsCount     int             `json:"subs_count"`
	Subscriptions []*subscription `json:"subscriptions,omitempty"`
}

type subscription struct {
	ClientID     string `json:"client_id"`
	Inbox        string `json:"inbox"`
	AckInbox     string `json:"ack_inbox"`
	DurableName  string `json:"durable_name,omitempty"`
	QueueName    string `json:"queue_name,omitempty"`
	IsDurable    bool   `json:"is_durable"`
	IsOffline    bool   `json:"is_offline"`
	MaxInflight  int    `json:"max_inflight"`
	AckWait      int    `json:"ack_wait"`
	LastSent     uint64 `json:"last_sent"`
	PendingCount int    `json:"pending_count"`
	IsStalled    bool   `json:"is_stalled"`
}

func (p *pages) heading(view *View, q query) heading {
	h := heading{ClusterID: p.Settings.ClusterID, ServerID: view.ServerID, Now: time.Now()}
	if q.isPublic {
		h.DetailsHidden = hiddenDetails
	}
	return h
}

func totalsOf(channels []*machine.StanChannel) (t totals) {
	for _, c := range channels {
		extent := c.Extent()
		t.TotalMsgs += extent.Msgs
		t.TotalBytes += extent.Bytes
	}
	return t
}

func (p *pages) serverz(view *View, q query) (any, string) {
	channels := view.Registry.Channels()
	page := &serverPage{
		heading: p.heading(view, q), Version: p.Version, Go: runtime.Version(), State: "STANDALONE",
		Start: p.started, Uptime: uptime(time.Since(p.started)),
		Clients: view.Registry.ClientCount(), Channels: len(channels), totals: totalsOf(channels),
		InMsgs: view.Traffic.InMsgs, InBytes: view.Traffic.InBytes, OutMsgs: view.Traffic.OutMsgs, OutBytes: view.Traffic.OutBytes,
	}
	for _, c := range channels {
		page.Subscriptions += c.SubscriptionCount()
	}
	if view.Clustered {
		page.State, page.NodeID, page.Role = "CLUSTERED", p.NodeName, "Follower"
		if view.Role == "leader" {
			page.Role = "Leader"
		} else if strings.HasSuffix(view.Role, "candidate") {
			page.Role = "Candidate"
		}
	}
	return page, ""
}

// countFiles fills in the numbers of file descriptors. It is too slow for the event loop.
func (s *serverPage) countFiles() {
	open, _ := os.ReadDir("/proc/self/fd")
	s.OpenFDs = len(open)
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil {
		s.MaxFDs = uint64(limit.Cur)
	}
}

// uptime writes a duration as the NATS servers do, such as 2d3h4m5s.
func uptime(d time.Duration) string {
	const day = 24 * time.Hour
	if d = d.Truncate(time.Second); d < day {
		return d.String()
	}
	return fmt.Sprintf("%dd%dh%dm%ds", d/day, d%day/time.Hour, d%time.Hour/time.Minute, d%time.Minute/time.Second)
}

func (p *pages) storez(view *View, q query) (any, string) {
	page := &storePage{heading: p.heading(view, q), Type: "FILE", totals: totalsOf(view.Registry.Channels())}
	page.Limits.MaxChannels, page.Limits.Limits = p.Settings.MaxChannels, p.Settings.Limits
	if q.isPublic { // the patterns are subjects
		return page, ""
	}
	page.Limits.Channels = make(map[string]stanmap.Limits)
	for pattern := range p.Settings.Channels {
		page.Limits.Channels[pattern] = p.Settings.LimitsOf(pattern)
	}
	return page, ""
}

func (p *pages) clientsz(view *View, q query) (any, string) {
	if q.client != "" {
		if c := view.Registry.Client([]byte(q.client)); c != nil {
			return p.client(c, q), ""
		}
		return nil, fmt.Sprintf("Client %s not found", q.client)
	}
	all := view.Registry.Clients()
	page := &clientsPage{heading: p.heading(view, q), Clients: []*client{}}
	for _, c := range window(all, q) {
		page.Clients = append(page.Clients, p.client(c, q))
	}
	page.paging = paging{Offset: q.offset, Limit: q.limit, Count: len(page.Clients), Total: len(all)}
	return page, ""
}

func (p *pages) client(c *machine.StanClient, q query) *client {
	described := &client{ID: q.shown(c.ID), HBInbox: q.shown(c.HeartbeatInbox), SubsCount: len(c.Subscriptions)}
	if q.subs {
		described.Subscriptions = make(map[string][]*subscription)
		for _, s := range c.Subscriptions {
			name := s.Group.Channel.Name
			described.Subscriptions[name] = append(described.Subscriptions[name], p.subscription(s, q))
		}
	}
	return described
}

func (p *pages) channelsz(view *View, q query) (any, string) {
	if q.channel != "" {
		if c := view.Registry.Channel([]byte(q.channel)); c != nil {
			return p.channel(c, q), ""
		}
		return nil, fmt.Sprintf("Channel %s not found", q.channel)
	}
	all := view.Registry.Channels()
	shown := window(all, q)
	page := &channelsPage{heading: p.heading(view, q), paging: paging{Offset: q.offset, Limit: q.limit, Count: len(shown), Total: len(all)}}
	for _, c := range shown {
		if q.subs {
			page.Channels = append(page.Channels, p.channel(c, q))
		} else {
			page.Names = append(page.Names, c.Name)
		}
	}
	return page, ""
}

func (p *pages) channel(c *machine.StanChannel, q query) *channel {
	extent := c.Extent()
	described := &channel{Name: c.Name, Msgs: extent.Msgs, Bytes: extent.Bytes, FirstSeq: extent.First, LastSeq: extent.Last, SubsCount: c.SubscriptionCount()}
	if !q.subs {
		return described
	}
	for _, g := range c.Groups {
		if len(g.Subscriptions) == 0 {
			described.Subscriptions = append(described.Subscriptions, closedDurable(g, q))
		}
		for _, s := range g.Subscriptions {
			described.Subscriptions = append(described.Subscriptions, p.subscription(s, q))
		}
	}
	return described
}

func (p *pages) subscription(s *machine.StanSubscription, q query) *subscription {
	described := named(s.Group)
	described.ClientID, described.Inbox, described.AckInbox = q.shown(s.ClientID), q.shown(s.Inbox), q.shown(stan.AckInbox(p.Settings.ClusterID, s.Serial))
	described.MaxInflight, described.AckWait = s.MaxInFlight, int(s.AckWait/time.Second)
	described.LastSent, described.PendingCount, described.IsStalled = s.LastSent, s.Pending, s.Pending >= s.MaxInFlight
	return described
}

func closedDurable(g *machine.StanGroup, q query) *subscription {
	described := named(g)
	described.ClientID, described.Inbox, described.IsOffline = q.shown(g.Former.ClientID), q.shown(g.Former.Inbox), true
	described.MaxInflight, described.AckWait = g.Former.MaxInFlight, int(g.Former.AckWait/time.Second)
	described.LastSent, described.PendingCount = g.LastSent, g.Pending()
	return described
}

// named returns a subscription with the names of its group.
func named(g *machine.StanGroup) *subscription {
	s := &subscription{IsDurable: g.Name.Durable != "", QueueName: g.Name.Queue}
	if s.QueueName == "" {
		s.DurableName = g.Name.Durable
	} else if s.IsDurable {
		s.QueueName = g.Name.Durable + ":" + g.Name.Queue
	}
	return s
}
