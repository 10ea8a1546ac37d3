package nodestatus

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"holdfast/internal/host/shell"
	"holdfast/node/status/findings"
)

// Session is an MQTT session in the log. A client has one if it outlasts its connection, or has a will or a shared subscription.
type Session struct {
	Account   string    `json:"account"`
	ClientID  string    `json:"client_id"`
	User      string    `json:"user"`
	Connected bool      `json:"connected"`
	Since     time.Time `json:"since"` // when the connection began or ended
	// Revision is opaque, and changes whenever a connection begins or ends.
	Revision string        `json:"revision"`
	Absence  time.Duration `json:"-"` // by the log's clock
	// Persistent is true if the session outlasts its connection. The log has only the shared subscriptions of any other.
	Persistent bool `json:"persistent"`
	// ExpirySeconds counts from the end of the connection, and 4294967295 means never. Expires is set while it counts.
	ExpirySeconds uint32    `json:"expiry_seconds"`
	Expires       time.Time `json:"expires,omitzero"`
	HasWill       bool      `json:"has_will"`
	// Subscriptions has only the first few in a list of sessions.
	SubscriptionCount int                 `json:"subscription_count"`
	Subscriptions     []Subscription      `json:"subscriptions"`
	Queue             Queue               `json:"queue"`
	Losses            []findings.MQTTLoss `json:"losses,omitempty"` // and refusals
	// SharedQueues has those with messages or losses. The queue of a group without other members counts in Queue and Losses.
	SharedQueues []SharedQueue `json:"shared_queues,omitempty"`
	// HiddenFilters are those of other users, which the fields above lack if a user asks for its own clients.
	HiddenFilters []string `json:"-"`
}

// SharedQueue has the messages of a shared subscription that wait for any of its members.
type SharedQueue struct {
	Filter   string `json:"filter"`
	Messages uint64 `json:"messages"`
	Lost     uint64 `json:"lost"`
	Members  int    `json:"members"`
}

func (q SharedQueue) describe(account string) string {
	return fmt.Sprintf("the shared subscription %s of account %s has %s for all its members, and has lost %d\n",
		word(q.Filter), word(account), counted(q.Messages, "queued message", "queued messages"), q.Lost)
}

// sharedQueueLines returns one line for each shared queue of the sessions.
func sharedQueueLines(sessions ...Session) string {
	lines := map[[2]string]string{} // the counts may have changed between two members
	for i := range sessions {
		s := &sessions[i]
		for _, q := range s.SharedQueues {
			lines[[2]string{s.Account, q.Filter}] = q.describe(s.Account)
		}
	}
	return strings.Join(slices.Sorted(maps.Values(lines)), "")
}

// Subscription is a topic filter of an MQTT client.
type Subscription struct {
	Filter string `json:"filter"`
	QoS    byte   `json:"qos"`
}

// Queue has the messages that a session has yet to acknowledge. Bytes leaves out those that a user's stream stores.
type Queue struct {
	Messages    uint64 `json:"messages"`
	Bytes       uint64 `json:"bytes"`
	MaxMessages uint64 `json:"max_messages"`
	MaxBytes    uint64 `json:"max_bytes"`
}

// UnlimitedMessages is the Queue.MaxMessages of a bridge, which only bytes and memory bound.
const UnlimitedMessages = math.MaxInt64

// String describes the queue and its limits.
func (q Queue) String() string {
	if q.MaxMessages == UnlimitedMessages {
		return fmt.Sprintf("%d messages, %d of at most %d bytes", q.Messages, q.Bytes, q.MaxBytes)
	}
	return fmt.Sprintf("%d of at most %d messages, %d of at most %d bytes", q.Messages, q.MaxMessages, q.Bytes, q.MaxBytes)
}

func utc(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }

func (s *Session) state() string {
	if s.Connected {
		return "connected since " + utc(s.Since)
	}
	return "absent since " + utc(s.Since)
}

func (s *Session) expiry() string {
	switch {
	case s.ExpirySeconds == math.MaxUint32:
		return "never"
	case !s.Expires.IsZero():
		return utc(s.Expires)
	case s.ExpirySeconds == 0:
		return "with the connection"
	}
	return (time.Duration(s.ExpirySeconds) * time.Second).String() + " after the connection"
}

// word keeps a text of a client from moving the cursor of a terminal, and lets the operator paste it into a command.
func word(text string) string {
	if text == "" {
		return "-"
	}
	return shell.Quote(text)
}

// SessionTable returns a line for each session, and below them one for each queue that sessions share.
func SessionTable(sessions []Session) string {
	if len(sessions) == 0 {
		return "there are no MQTT sessions\n"
	}
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	severalAccounts := slices.ContainsFunc(sessions, func(s Session) bool { return s.Account != sessions[0].Account })
	if severalAccounts {
		fmt.Fprint(table, "ACCOUNT\t")
	}
	fmt.Fprintln(table, "CLIENT ID\tUSER\tSTATE\tEXPIRES\tQUEUED\tLOST\tREFUSED\tSUBSCRIPTIONS")
	for i := range sessions {
		s := &sessions[i]
		var lost, refused uint64
		for _, l := range s.Losses {
			if l.Refused {
				refused += l.Messages
			} else {
				lost += l.Messages
			}
		}
		var filters []string
		for _, sub := range s.Subscriptions {
			filters = append(filters, word(sub.Filter))
		}
		if more := s.SubscriptionCount - len(filters); more > 0 {
			filters = append(filters, fmt.Sprintf("and %d more", more))
		}
		if severalAccounts {
			fmt.Fprintf(table, "%s\t", word(s.Account))
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%d\t%d\t%d\t%s\n",
			word(s.ClientID), word(s.User), s.state(), s.expiry(), s.Queue.Messages, lost, refused, cmp.Or(strings.Join(filters, " "), "-"))
	}
	table.Flush()
	return b.String() + sharedQueueLines(sessions...)
}

// String describes the session in detail.
func (s *Session) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "session %s of account %s: %s\n", word(s.ClientID), s.Account, s.state())
	fmt.Fprintf(&b, "user: %s\nexpires: %s\n", word(s.User), s.expiry())
	if s.HasWill {
		b.WriteString("will: yes\n")
	}
	fmt.Fprintf(&b, "queue: %v\n", s.Queue)
	if s.Persistent {
		fmt.Fprintf(&b, "subscriptions: %d\n", s.SubscriptionCount)
	} else {
		fmt.Fprintf(&b, "shared subscriptions: %d\n", s.SubscriptionCount)
	}
	for _, sub := range s.Subscriptions {
		fmt.Fprintf(&b, "  %s with QoS %d\n", word(sub.Filter), sub.QoS)
	}
	for i := range s.Losses {
		fmt.Fprintf(&b, "it %s\n", describeMQTTLoss(&s.Losses[i]))
	}
	return b.String() + sharedQueueLines(*s)
}

// DeletionPlan describes the effect of deleting the session.
func (s *Session) DeletionPlan() string {
	plan := fmt.Sprintf("The session %s of account %s is %s.\nIt will be deleted with its %s, its %s and the count of its losses.\n",
		word(s.ClientID), s.Account, s.state(), counted(uint64(s.SubscriptionCount), "subscription", "subscriptions"),
		counted(s.Queue.Messages, "queued message", "queued messages"))
	if s.Connected {
		plan += "Its connection will be closed. The client may connect again, and then begins a new session.\n"
	}
	if s.HasWill {
		plan += "Its will is not published.\n"
	}
	return plan
}

// DeletionPlanOfAll describes the effect of deleting absent sessions.
func DeletionPlanOfAll(sessions []Session) string {
	var subscriptions, messages uint64
	leaving := map[[2]string]int{} // members by account and filter
	for i := range sessions {
		subscriptions += uint64(sessions[i].SubscriptionCount)
		messages += sessions[i].Queue.Messages
		for _, q := range sessions[i].SharedQueues {
			group := [2]string{sessions[i].Account, q.Filter}
			leaving[group]++
			if leaving[group] == q.Members { // its messages end with the last member
				messages += q.Messages
			}
		}
	}
	return SessionTable(sessions) + fmt.Sprintf("%s will be deleted with %s, %s, any unpublished wills and the counts of losses.",
		counted(uint64(len(sessions)), "session", "sessions"), counted(subscriptions, "subscription", "subscriptions"),
		counted(messages, "queued message", "queued messages"))
}

func describeMQTTLoss(l *findings.MQTTLoss) string {
	text := fmt.Sprintf("%s, the last at %s", l.Effect(), utc(l.Latest))
	if l.Detail != "" {
		text += fmt.Sprintf(": %q", l.Detail)
	}
	return text
}

// describeMQTT lists the losses and refusals of MQTT clients.
func (l *Losses) describeMQTT(b *strings.Builder) {
	for i := range l.MQTT {
		one := &l.MQTT[i]
		fmt.Fprintf(b, "%s in account %s %s\n", one.Title(), one.Account, describeMQTTLoss(one))
	}
	if l.MoreMQTT > 0 {
		fmt.Fprintf(b, "and %s of MQTT clients\n", counted(uint64(l.MoreMQTT), "more count", "more counts"))
	}
}
