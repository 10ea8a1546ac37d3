package streaming

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/migrate/jsclient"
	"holdfast/internal/stan/stanmap"
)

// monitor reads the pages below /streaming/ of one server.
type monitor struct {
	base   *url.URL
	client *http.Client
	// follower says that the server is a follower, whose pages may lag behind the leader.
	follower bool
}

var errNotFound = errors.New("not found")

// findMonitor returns the leader's monitor if it is among the addresses, or else a follower's.
func findMonitor(ctx context.Context, client *http.Client, addresses []string, clusterID string) (*monitor, error) {
	var follower *monitor
	var failures []error
	for _, address := range addresses {
		if address = strings.TrimSpace(address); !strings.Contains(address, "://") {
			address = "http://" + address
		}
		base, err := url.Parse(address)
		if err != nil {
			return nil, err
		}
		base.Path, _, _ = strings.Cut(base.Path, "/streaming")
		m := &monitor{base: base, client: client}
		var page struct {
			ClusterID   string `json:"cluster_id"`
			State, Role string
			// Only Holdfast has this field. Its client IDs are then aliases, under which no client would find its durables.
			DetailsHidden string `json:"details_hidden"`
		}
		switch err := m.get(ctx, "serverz", nil, &page); {
		case err != nil:
			failures = append(failures, err)
		case page.ClusterID != clusterID:
			failures = append(failures, fmt.Errorf("%s belongs to the cluster %q, not to %q", base.Redacted(), page.ClusterID, clusterID))
		case page.DetailsHidden != "":
			failures = append(failures, fmt.Errorf("%s hides the client IDs; run this command on that node's machine, with sudo", base.Redacted()))
		case page.State == "FT_STANDBY":
			failures = append(failures, fmt.Errorf("%s is a standby server; name the active one", base.Redacted()))
		case page.State == "CLUSTERED" && page.Role != "Leader":
			m.follower, follower = true, m
		default:
			return m, nil
		}
	}
	if follower != nil {
		return follower, nil
	}
	return nil, errors.Join(failures...)
}

func (m *monitor) get(ctx context.Context, page string, query url.Values, into any) error {
	address := m.base.JoinPath("streaming", page)
	address.RawQuery = query.Encode()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), nil)
	if err != nil {
		return err
	}
	response, err := m.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		err = json.NewDecoder(response.Body).Decode(into)
	case http.StatusNotFound:
		err = errNotFound
	default:
		err = fmt.Errorf("status %d", response.StatusCode)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", address.Redacted(), err)
	}
	return nil
}

// channels returns the sorted names of the channels.
func (m *monitor) channels(ctx context.Context) ([]string, error) {
	var names []string
	for {
		var page struct {
			Names []string
			Total int
		}
		if err := m.get(ctx, "channelsz", url.Values{"offset": {strconv.Itoa(len(names))}}, &page); err != nil {
			return nil, err
		}
		if names = append(names, page.Names...); len(names) >= page.Total || len(page.Names) == 0 {
			slices.Sort(names)
			return slices.Compact(names), nil
		}
	}
}

type channel struct {
	Msgs, Bytes   uint64
	FirstSeq      uint64 `json:"first_seq"`
	LastSeq       uint64 `json:"last_seq"`
	Subscriptions []subscription
}

type subscription struct {
	ClientID     string `json:"client_id"`
	DurableName  string `json:"durable_name"`
	QueueName    string `json:"queue_name"`
	IsDurable    bool   `json:"is_durable"`
	IsOffline    bool   `json:"is_offline"`
	MaxInflight  int    `json:"max_inflight"`
	AckWait      int    `json:"ack_wait"`
	LastSent     uint64 `json:"last_sent"`
	PendingCount int    `json:"pending_count"`
}

func (m *monitor) channel(ctx context.Context, name string) (*channel, error) {
	c := &channel{}
	return c, m.get(ctx, "channelsz", url.Values{"channel": {name}, "subs": {"1"}}, c)
}

// heartbeatInbox returns the inbox of a client, or "" if the client is not connected.
func (m *monitor) heartbeatInbox(ctx context.Context, clientID string) (string, error) {
	var page struct {
		Inbox string `json:"hb_inbox"`
	}
	err := m.get(ctx, "clientsz", url.Values{"client": {clientID}}, &page)
	if errors.Is(err, errNotFound) {
		return "", nil
	}
	return page.Inbox, err
}

// settings returns the limits of the channels.
func (m *monitor) settings(ctx context.Context) (*stanmap.Settings, error) {
	var page struct {
		Limits struct {
			stanmap.Limits
			Channels map[string]stanmap.Limits
		}
	}
	if err := m.get(ctx, "storez", nil, &page); err != nil {
		return nil, err
	}
	settings := &stanmap.Settings{Limits: page.Limits.Limits, Channels: make(map[string]stanmap.Overrides)}
	for pattern, limits := range page.Limits.Channels {
		settings.Channels[pattern] = stanmap.Overrides{MaxMsgs: override(limits.MaxMsgs), MaxBytes: override(limits.MaxBytes), MaxAge: override(limits.MaxAge)}
	}
	return settings, nil
}

// override converts a limit of a channel, where 0 inherits a limit and a negative value removes it.
func override[T int64 | time.Duration](limit T) *T {
	if limit == 0 {
		return nil
	}
	return new(max(limit, 0))
}

// newHTTPClient returns a client for the monitor, with the certificates of the NATS connection. It
// follows no redirect.
func newHTTPClient(like *nats.Options) (*http.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	var err error
	transport.TLSClientConfig, err = jsclient.TLSConfig(like)
	return &http.Client{
		Transport: transport, Timeout: jsclient.Timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, err
}
