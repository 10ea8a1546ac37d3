package findings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/internal/mqtt/mqttlog"
)

// MQTTClient names whom the MQTT broker has counted something for. Without a Client or a Shared, it stands for clients
// that have no ID, or for which the ledger had no place.
type MQTTClient struct {
	Account string `json:"account"`
	Client  string `json:"client_id,omitempty"`
	User    string `json:"user,omitempty"`
	Shared  string `json:"shared_subscription,omitempty"` // its filter, instead of a client
}

// Title names the client in a sentence.
func (c *MQTTClient) Title() string {
	title := "an unnamed MQTT client"
	switch {
	case c.Shared != "":
		return fmt.Sprintf("the shared subscription %.100q", c.Shared)
	case c.Client != "":
		title = fmt.Sprintf("the MQTT client %.100q", c.Client)
	}
	if c.User != "" {
		title += fmt.Sprintf(" (user %.100q)", c.User)
	}
	return title
}

// MQTTLoss counts the messages that a client has lost by one cause, or how often it was refused.
type MQTTLoss struct {
	MQTTClient
	Cause    string `json:"cause"`
	Refused  bool   `json:"refused,omitempty"`
	Messages uint64 `json:"messages"`
	// Detail is about the last one: its topic or filter, perhaps with a stream and its reason.
	Detail string    `json:"detail,omitempty"`
	Since  time.Time `json:"since"`
	Latest time.Time `json:"latest"`
	Index  uint64    `json:"index"` // of the log entry that has counted last

	Kind       mqttlog.Cause `json:"-"` // Cause is its name
	HasSession bool          `json:"-"`
}

// Title names in a sentence who has had the loss. A mirror holds a command back from all clients at once.
func (l *MQTTLoss) Title() string {
	if l.Cause == mqttlog.BeforeRestore.String() {
		return "the MQTT broker"
	}
	return l.MQTTClient.Title()
}

// Effect completes a sentence that begins with the client's title.
func (l *MQTTLoss) Effect() string { return l.effect(l.Messages, "has", "was") }

func (l *MQTTLoss) effect(messages uint64, has, was string) string {
	if l.Refused {
		return was + " " + describeMQTTRefusals(messages, l.Cause)
	}
	switch l.Cause { // a loss from JSON has no Kind
	case mqttlog.RemovedFilter.String():
		return fmt.Sprintf("%s lost %s to %s", has, counted(messages, "subscription"), l.Cause)
	case mqttlog.BeforeRestore.String():
		return fmt.Sprintf("%s kept %s of the hub from its devices, so that a restore repeats no old command (%s)", has, counted(messages, "message"), l.Cause)
	case mqttlog.SessionExpired.String():
		return fmt.Sprintf("%s expired as intended, with %s (%s)", has, counted(messages, "queued message"), l.Cause)
	}
	return fmt.Sprintf("%s lost %s to %s", has, counted(messages, "message"), l.Cause)
}

// mqttRefusalReasons has a clause for each cause of a refusal. Its keys are names, because a loss from JSON has no Kind.
var mqttRefusalReasons = map[string]string{
	mqttlog.Forbidden.String():         "the user may not publish the topic",
	mqttlog.ForbiddenFilter.String():   "the user may not subscribe to the filter",
	mqttlog.StreamRefused.String():     "a stream did not accept the message",
	mqttlog.NoSpace.String():           "the store had no free space",
	mqttlog.NoMemory.String():          "the memory budget was used up",
	mqttlog.Overload.String():          "the cluster could not keep up",
	mqttlog.NoLeader.String():          "the node had no leader",
	mqttlog.RetainedLimit.String():     "the limit of retained messages was reached",
	mqttlog.SubscriptionLimit.String(): "the limit of subscriptions was reached",
	mqttlog.SessionLimit.String():      "stored sessions had used up their memory",
	mqttlog.BadPacket.String():         "a packet broke a rule or a limit",
}

// describeMQTTRefusals ends with the name of the cause, which the manual and the metrics use.
func describeMQTTRefusals(count uint64, cause string) string {
	times := "once"
	if count != 1 {
		times = counted(count, "time")
	}
	reason, isKnown := mqttRefusalReasons[cause]
	if !isKnown { // the node runs a later release than this command
		return fmt.Sprintf("refused %s (%s)", times, cause)
	}
	return fmt.Sprintf("refused %s because %s (%s)", times, reason, cause)
}

// CompareMQTTLosses puts the largest count first.
func CompareMQTTLosses(a, b *MQTTLoss) int {
	return cmp.Or(cmp.Compare(b.Messages, a.Messages), compareClients(&a.MQTTClient, &b.MQTTClient), cmp.Compare(a.Kind, b.Kind))
}

func compareClients(a, b *MQTTClient) int {
	return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Client, b.Client), cmp.Compare(a.Shared, b.Shared))
}

// MQTTQueue has messages that wait for an absent client.
type MQTTQueue struct {
	MQTTClient
	Messages    uint64
	AbsentSince time.Time
}

// MQTT is what the rules need to know about the broker of one account.
type MQTT struct {
	Account string
	// HasOthers is true if another account has MQTT sessions too, so that a command must name this one.
	HasOthers  bool
	Losses     []MQTTLoss
	Filling    []MQTTQueue // more than half full
	Stranded   []MQTTQueue // with the messages that they keep from the other members of a shared subscription
	LeftBehind []MQTTLeftQueue
	// LongestAbsent has a few sessions, the longest absent first. The account's administrators see its findings, so none is of
	// another account.
	LongestAbsent []MQTTQueue
	// BusiestTopics has the topic that takes most of each of NamedQueues.
	BusiestTopics map[MQTTClient]Share
	// LargestBranch takes most of the retained messages' limits. It is only known near their limit, and after a refusal.
	LargestBranch       Share
	RetainedTopics      int
	IsNearRetainedLimit bool

	lowered LoweredLimits
}

// CompareAbsences puts the longest absence first.
func CompareAbsences(a, b MQTTQueue) int {
	return cmp.Or(a.AbsentSince.Compare(b.AbsentSince), compareClients(&a.MQTTClient, &b.MQTTClient))
}

func (m *MQTT) strandedFinding() Finding {
	slices.SortFunc(m.Stranded, CompareAbsences)
	var total uint64
	var clients distinctClients
	for _, q := range m.Stranded {
		total += q.Messages
		clients.add(q.MQTTClient)
	}
	first := &m.Stranded[0]
	f := Finding{Kind: MQTTStranded, Account: m.Account, Since: first.AbsentSince.Truncate(time.Second)}
	f.Cause = first.Title() + m.where() + " is absent, and holds "
	if len(clients.seen) > 1 {
		f.Cause = clients.title() + m.where() + " are absent, and hold "
	}
	f.Cause += counted(total, "message") + " of a shared subscription with QoS 2, which MQTT forbids giving to another member"
	f.Remedy = "start the client with the same ID, and let workers subscribe with QoS 1 if another may repeat a job" +
		m.howToDelete(&first.MQTTClient) + "; that drops these messages"
	return f
}

// observe raises one finding for each cause, however many clients it concerns. It sorts the lists.
func (m *MQTT) observe(add report) {
	slices.SortFunc(m.Losses, func(a, b MQTTLoss) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), CompareMQTTLosses(&a, &b)) })
	for left := m.Losses; len(left) > 0; {
		end := 1
		for end < len(left) && left[end].Kind == left[0].Kind {
			end++
		}
		if !left[0].Kind.IsIntended() {
			add(m.lossFinding(left[:end]), 0)
		}
		left = left[end:]
	}
	if len(m.LeftBehind) > 0 {
		add(m.leftBehindFinding(), 0)
	}
	if len(m.Stranded) > 0 {
		add(m.strandedFinding(), 0)
	}
	if len(m.Filling) > 0 {
		add(m.fillingFinding(), 0)
	}
}

// lossFinding returns the finding about the losses of one cause, of which the largest is the first.
func (m *MQTT) lossFinding(losses []MQTTLoss) Finding {
	worst := &losses[0]
	f := Finding{Kind: MQTTLost, Account: m.Account, Reason: worst.Cause, Since: worst.Since}
	event := "loss"
	if worst.Refused {
		f.Kind, event = MQTTRefused, "refusal"
	}
	var total uint64
	var clients distinctClients
	for i := range losses {
		l := &losses[i]
		total += l.Messages
		clients.add(l.MQTTClient)
		if l.Since.Before(f.Since) {
			f.Since = l.Since
		}
	}
	f.Since = f.Since.Truncate(time.Second)
	f.Cause = worst.Title() + m.where() + " " + worst.effect(total, "has", "was")
	if len(clients.seen) > 1 {
		f.Cause = clients.title() + m.where() + " " + worst.effect(total, "have", "were")
	}
	f.Remedy = mqttRemedies[worst.Kind](m, worst)
	if len(clients.seen) > 1 {
		f.Remedy += "; `holdfast losses` lists all of these clients"
	}
	f.Remedy += "; this finding ends with `holdfast losses --clear`, or a day after the last " + event
	return f
}

// compareLengths puts the longest queue first.
func compareLengths(a, b MQTTQueue) int {
	return cmp.Or(cmp.Compare(b.Messages, a.Messages), compareClients(&a.MQTTClient, &b.MQTTClient))
}

func (m *MQTT) fillingFinding() Finding {
	slices.SortFunc(m.Filling, compareLengths)
	longest := &m.Filling[0]
	f := Finding{Kind: MQTTQueueFilling, Account: m.Account, Since: longest.AbsentSince.Truncate(time.Second)}
	f.Cause = fmt.Sprintf("%s%s is absent, and its queue of %s is more than half full; a full queue loses its oldest messages",
		longest.Title(), m.where(), counted(longest.Messages, "message"))
	if len(m.Filling) > 1 {
		var clients distinctClients
		for _, q := range m.Filling {
			clients.add(q.MQTTClient)
		}
		f.Cause = fmt.Sprintf("%s%s are absent, and their queues are more than half full; a full queue loses its oldest messages",
			clients.title(), m.where())
	}
	f.Remedy = m.queueRemedy(longest.MQTTClient, "start the client, or "+raiseQueueLimits) + m.howToDelete(&longest.MQTTClient)
	return f
}

// where names the account, unless no other has MQTT.
func (m *MQTT) where() string {
	if !m.HasOthers {
		return ""
	}
	return " in account " + m.Account
}

// distinctClients counts clients, and names the first few.
type distinctClients struct {
	seen  map[MQTTClient]bool
	names []string
}

func (d *distinctClients) add(c MQTTClient) {
	const named = 3
	if d.seen == nil {
		d.seen = map[MQTTClient]bool{}
	}
	c.User = ""
	if name := cmp.Or(c.Client, c.Shared); name != "" && !d.seen[c] && len(d.names) < named {
		d.names = append(d.names, fmt.Sprintf("%.100q", name))
	}
	d.seen[c] = true
}

// title needs at least two clients.
func (d *distinctClients) title() string {
	names := slices.Clone(d.names)
	switch more := len(d.seen) - len(names); {
	case d.hasUnnamed():
		names = append(names, "others")
	case more > 0:
		names = append(names, fmt.Sprint(more, " more"))
	}
	last := len(names) - 1
	return "the MQTT clients " + strings.Join(names[:last], ", ") + " and " + names[last]
}

func (d *distinctClients) hasUnnamed() bool {
	for c := range d.seen {
		if c.Client == "" && c.Shared == "" {
			return true
		}
	}
	return false
}
