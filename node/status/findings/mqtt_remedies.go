package findings

import (
	"fmt"
	"strings"
	"time"

	"holdfast/internal/holder"
	"holdfast/internal/losscause"
	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/sites/sitereport"
)

const raiseQueueLimits = "raise max_queued_messages and max_queued_mb in the table [mqtt] on every member " +
	"(the queues get at most half of the store, and only as much RAM as the memory budget leaves)"

// mqttRemedies has the remedy for each cause. It gets the client with the largest count.
var mqttRemedies = map[mqttlog.Cause]func(*MQTT, *MQTTLoss) string{
	mqttlog.FullQueue: func(m *MQTT, l *MQTTLoss) string {
		if _, isBridge := mqttlog.BridgeName(l.Client); isBridge {
			return m.queueRemedy(l.MQTTClient,
				"mend the bridge as `holdfast bridges` says, raise max_queued_mb in the table [mqtt], or give the members more memory")
		}
		return m.queueRemedy(l.MQTTClient, "keep the client connected and let it acknowledge faster, or "+raiseQueueLimits) + m.howToDeleteLoser(l)
	},
	mqttlog.Removed: func(m *MQTT, l *MQTTLoss) string {
		return "raise the limits of the stream that stores these topics, so that it keeps a message until the client is back, " +
			"and do not purge the streams of MQTT" + m.howToDeleteLoser(l)
	},
	mqttlog.OtherUser: always("give each client an ID of its own; another user has ended this session, or dropped its messages"),
	mqttlog.RemovedFilter: always("give each client an ID of its own, and let this one subscribe again; " +
		"another user has removed subscriptions from its session, which is harmless if you have renamed the user"),
	mqttlog.SessionLimit: func(m *MQTT, _ *MQTTLoss) string {
		if m.lowered.Sessions {
			return m.loweredRemedy("their share of the memory budget")
		}
		return "if clients are still refused, stored sessions have used up their share of the memory budget" + m.nameLongestAbsent() +
			"; delete forgotten ones with `holdfast sessions delete --absent 24h`, " +
			"set max_session_absence in the table [mqtt], or give the members more memory"
	},
	mqttlog.Unstorable: always("let the far side of the bridge send only its topics, or raise max_payload or the stream's limit; " +
		"`holdfast losses` names the last message"),
	mqttlog.Unqueued: always("these messages of NATS programs have crossed the bridge only while its line was up; let a stream with " +
		"the retention limits and no subject transform store them, or give their topics QoS 0 in the bridge"),
	mqttlog.BeforeRestore: always("the site has stored these messages, and none of them was retained; " +
		"a device that was offline, or whose site was cut off, may never have got them, so publish again at the hub what is still needed"),
	mqttlog.ClientRejected: always("correct the quota or the policy of the client, whose last reason `holdfast losses` names; " +
		"MQTT forbids sending such a message again"),
	mqttlog.NoTopic:  always("let the publishers use subjects without +, # or control characters, which no MQTT topic may have"),
	mqttlog.TooLarge: always("raise the maximum packet size in the client, or publish smaller messages on its topics"),
	mqttlog.SlowClient: always("let the client read faster or subscribe to fewer topics, or give it a client ID and a persistent session, " +
		"whose queue is on disk"),
	mqttlog.UnstoredWill: always("free up the space that was lacking, which `holdfast losses` names; connected subscribers have got these wills"),

	mqttlog.Forbidden: func(_ *MQTT, l *MQTTLoss) string {
		subject, _ := natsmap.Subject(l.Detail) // "" for an invalid topic
		if l.isOfMosquitto() && natsmap.IsInbox(subject) {
			return fmt.Sprintf("change the topic %q in the client; it is an inbox of NATS, where this device can only respond once "+
				"to a request, if no ACL forbids that", l.Detail)
		}
		if natsmap.IsReserved(subject) || (l.isOfMosquitto() && natsmap.IsInternal(subject, []string{sitereport.DefaultPrefix + "."})) {
			return fmt.Sprintf("change the topic %q in the client; it belongs to the broker or to NATS, so no right lets this device publish it", l.Detail)
		}
		if l.isOfMosquitto() {
			return fmt.Sprintf("add %q to the acl_file of mosquitto.conf %s, remove any `deny` that covers it, and reload, "+
				"or correct the topic in the client; %s", "topic write "+l.Detail, l.placeInACL(), beyondACL)
		}
		return fmt.Sprintf("add the subject of the topic %q to the publish of %s, or correct the topic in the client; "+
			"no user may publish to the subjects of an API with MQTT", l.Detail, l.userTitle())
	},
	mqttlog.ForbiddenFilter: func(_ *MQTT, l *MQTTLoss) string {
		if l.Detail == "" {
			return "another user has made that subscription, which `holdfast sessions` shows; give each client an ID of its own, " +
				"or add the subjects of its filter to the subscribe of " + l.userTitle()
		}
		if l.isOfMosquitto() { // its ACL refuses no filter
			return fmt.Sprintf("remove the filter %q from the client; %s", l.Detail, beyondACL)
		}
		return fmt.Sprintf("add the subjects of the filter %q to the subscribe of %s, or narrow the filter in the client", l.Detail, l.userTitle())
	},
	mqttlog.StreamRefused: func(_ *MQTT, l *MQTTLoss) string {
		return "raise the limit of the stream or remove messages from it, or correct the client's messages" + l.lastRefusal()
	},
	mqttlog.NoSpace:  always(refusalRemedies[losscause.NoSpace]),
	mqttlog.NoMemory: always(holder.FreeMemory),
	mqttlog.Overload: always("let the clients keep fewer messages in flight, or give the members faster disks"),
	mqttlog.NoLeader: always("keep a majority of the members running and connected, and let the clients publish their retained messages again; " +
		"use QoS 1 for messages that a stream must not miss"),
	mqttlog.RetainedLimit: (*MQTT).retainedRemedy,
	mqttlog.BadPacket: func(_ *MQTT, l *MQTTLoss) string {
		const blocks = "a client repeats such a message at each connect, so nothing behind it arrives; `holdfast losses` names the fault"
		rule, topic, hasTopic := strings.Cut(l.Detail, mqttlog.BeforeTopic)
		switch {
		case strings.HasPrefix(l.Detail, conf.OversizedMessage):
			return "raise message_size_limit in mosquitto.conf, reload, and reconnect the client, or let it publish smaller messages; " +
				"these messages are dropped, although a client of MQTT 3 gets an acknowledgement; `holdfast losses` names the topic"
		case hasTopic:
			return fmt.Sprintf("change the topic %q in %s (%s); a client may repeat it at each connect, so that nothing behind it arrives",
				topic, l.Title(), rule)
		case l.isOfMosquitto():
			return "correct the client, or change max_packet_size, max_qos or retain_available in mosquitto.conf " +
				"if that key forbids its message; " + blocks
		}
		return "correct the client, or raise max_payload if its message is too large; " + blocks
	},
	mqttlog.SubscriptionLimit: func(_ *MQTT, l *MQTTLoss) string {
		const useWildcards = "let the client use wildcards instead of many filters"
		if l.isOfMosquitto() {
			return useWildcards
		}
		return useWildcards + ", or raise max_subscriptions if it is set"
	},
}

const beyondACL = "no ACL can grant the subjects of NATS itself, such as $JS, $KV and _INBOX"

func (l *MQTTLoss) isOfMosquitto() bool { return strings.HasPrefix(l.User, conf.LoginPrefix) }

func (l *MQTTLoss) placeInACL() string {
	user := strings.TrimPrefix(l.User, conf.LoginPrefix)
	if user == "" {
		return "above the first line `user` (the client is anonymous)"
	}
	return fmt.Sprintf("below the line %.100q (add that too if it is missing)", "user "+user)
}

func (m *MQTT) nameLongestAbsent() string {
	var names []string
	for _, q := range m.LongestAbsent {
		names = append(names, fmt.Sprintf("%.100q since %s", q.Client, q.AbsentSince.Format(time.DateOnly)))
	}
	if len(names) == 0 {
		return ""
	}
	return " (absent longest" + m.where() + ": " + strings.Join(names, ", ") + ")"
}

func always(remedy string) func(*MQTT, *MQTTLoss) string {
	return func(*MQTT, *MQTTLoss) string { return remedy }
}

func (l *MQTTLoss) userTitle() string {
	if l.User == "" {
		return "the client's user"
	}
	return fmt.Sprintf("the user %.100q", l.User)
}

// lastRefusal quotes the stream's reason. It leaves the topic out, because anybody may read a finding.
func (l *MQTTLoss) lastRefusal() string {
	at := strings.LastIndex(l.Detail, " (stream ")
	if at < 0 {
		return "; `holdfast losses` has the details"
	}
	return fmt.Sprintf("; the last refusal was %q", strings.TrimSuffix(l.Detail[at+len(" ("):], ")"))
}

func (m *MQTT) howToDeleteLoser(l *MQTTLoss) string {
	if !l.HasSession {
		return ""
	}
	return m.howToDelete(&l.MQTTClient)
}

// howToDelete returns the part of a remedy that is for a client that will not come back. The session of a bridge is its
// backlog. A warning of its own says how to delete that of a bridge that is no longer configured.
func (m *MQTT) howToDelete(c *MQTTClient) string {
	const maxQuotedBytes = 100
	if _, isBridge := mqttlog.BridgeName(c.Client); isBridge {
		return "; if the bridge is down, mend it as `holdfast bridges` says"
	}
	if c.Client == "" || len(c.Client) > maxQuotedBytes {
		return "; if it is gone for good, delete its sessions, which `holdfast sessions` lists"
	}
	return fmt.Sprintf("; if %q is gone for good, run `%s`", c.Client, m.command("sessions delete", c.Client))
}
