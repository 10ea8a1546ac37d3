package compat

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

// supported are the packages that the manual offers to other programs. They may grow.
var supported = []string{"holdfast/node", "holdfast/node/config", "holdfast/node/offline"}

// addedNames has each exported name that this release adds to another package, with the reason why it cannot be internal.
// A release freezes these names for good. A type that begins with "_" is internal, but a released name leads to it.
var addedNames = map[string]string{
	"holdfast/node/bus: _holdfast_node_internal_embedding_natsprivate_Sender.AwaitsNoResponders": "the MQTT port asks about a request's sender",
	"holdfast/node/bus: _holdfast_node_internal_embedding_natsprivate_Sender.IsOwnLink":          "the MQTT port recognizes messages of this node's streams",

	"holdfast/node/jetstream: _holdfast_node_internal_serving_frontend_Source.Duplicates":  "the status names the messages that a source has skipped",
	"holdfast/node/jetstream: _holdfast_node_internal_serving_frontend_Source.Skipped":     "the status names the messages that a source has skipped",
	"holdfast/node/jetstream: _holdfast_node_internal_serving_frontend_Source.SkippedUpTo": "the status names the messages that a source has skipped",
	"holdfast/node/member: _holdfast_node_internal_serving_frontend_Source.Duplicates":     "the status names the messages that a source has skipped",
	"holdfast/node/member: _holdfast_node_internal_serving_frontend_Source.Skipped":        "the status names the messages that a source has skipped",
	"holdfast/node/member: _holdfast_node_internal_serving_frontend_Source.SkippedUpTo":    "the status names the messages that a source has skipped",

	"holdfast/node/machine: ConsumerLoss.Unwanted":   "the machine marks the drops of a declared interest stream",
	"holdfast/node/member: (*Member).BrokerAccounts": "the list of losses has the untaken topics of all accounts",

	"holdfast/node/jetstream: (*Queue).SetExtraBatches": "the member lets the batches in flight follow its window",

	"holdfast/node/member: MQTTOptions.RetainDelay":                                   "the node passes mqtt.retain_delay to its brokers",
	"holdfast/node/member: _holdfast_node_internal_serving_broker_Broker.RetainDelay": "the member passes it on to each broker",

	"holdfast/node/bus: (*Link).WatchInbox": "the JetStream front end paces a pull by the backlog of its client",

	"holdfast/node/bus: (*Link).OverflowedWithin": "the status shows that the link has dropped messages",

	"holdfast/node/machine: (*MQTTRegistry).AnnouncePurge":  "the machine reports a purge to the registry",
	"holdfast/node/machine: (*MQTTRegistry).AnnounceStored": "the machine reports a stored message to the registry",
	"holdfast/node/machine: (*MQTTSession).Holds":           "a host keeps QoS 0 behind a queued message on its topic",
	"holdfast/node/machine: (*MQTTRegistry).Fanout":         "the leader bounds the work of an entry",
	"holdfast/node/machine: (*MQTTRegistry).NextRetained":   "a host searches for retained messages in turns",

	"holdfast/node/machine: (*MQTTRegistry).CountBridgeState": "the machine reports a stored state to the registry",
	"holdfast/node/machine: (*MQTTRegistry).HasData":          "the record asks whether a member is unused",

	"holdfast/node/machine: (*_holdfast_internal_mqtt_mqttlog_Command).NeedsLiveCopies": "other packages check the level of a command",

	"holdfast/node/jetstream: MemoryBudget.Credit":        "the member sets the credit of small holders",
	"holdfast/node/jetstream: MemoryBudget.StoreInRAM":    "the member sets the credit of small holders",
	"holdfast/node/machine: (*Machine).MemoryOfConsumers": "the front ends compute the credit of a holder",
	"holdfast/node/machine: (*Machine).MemoryOfStreaming": "the front ends compute the credit of a holder",
	"holdfast/node/machine: (*Stream).Memory":             "the front ends compute the credit of a holder",
	"holdfast/node/machine: (*Machine).MemoryHolders":     "the status lists the largest holders",
	"holdfast/node/member: (*Member).MemoryHolders":       "the status lists the largest holders",

	"holdfast/node/machine: (*MQTTSession).IsBlockedByRefusals":                         "the status of a bridge reports it",
	"holdfast/node/machine: _holdfast_node_machine_internal_mqtt_Bridge.Held":           "the leader runs a bridge from this state",
	"holdfast/node/machine: (*_holdfast_node_machine_internal_mqtt_Bridge).LastCrossed": "the leader runs a bridge from this state",
	"holdfast/node/machine: _holdfast_node_machine_internal_mqtt_Bridge.LastRepeated":   "the leader runs a bridge from this state",
	"holdfast/node/machine: _holdfast_node_machine_internal_mqtt_Bridge.Unconfirmed":    "the leader runs a bridge from this state",
	"holdfast/node/machine: _holdfast_internal_mqtt_mqttlog_BridgeStep.Subject":         "a command of level 10 needs it",
	"holdfast/node/member: _holdfast_internal_mqtt_mqttlog_BridgeStep.Subject":          "a command of level 10 needs it",

	"holdfast/node/machine: MQTTEvent.Cause":    "the broker needs it for its copies of live messages",
	"holdfast/node/machine: MQTTEvent.IsShared": "the broker needs it for its copies of live messages",
	"holdfast/node/machine: MQTTEvent.Lifetime": "the broker needs it for its copies of live messages",
	"holdfast/node/machine: MQTTEvent.Reply":    "the broker needs it for its copies of live messages",
	"holdfast/node/machine: MQTTEvent.StoredAt": "the broker needs it for its copies of live messages",

	"holdfast/node/machine: _holdfast_internal_mqtt_mqttlog_Command.Recovery": "a command of level 10 needs it",
	"holdfast/node/machine: _holdfast_internal_mqtt_mqttlog_Command.Reply":    "a command of level 10 needs it",

	"holdfast/node/member: (*_holdfast_node_internal_serving_mosquittoimport_Plan).CheckUnused": "the import of Mosquitto's data has its own package",

	"holdfast/node/member: _holdfast_internal_mqtt_bridge_Settings.CertificateEnd":    "a setting of a bridge",
	"holdfast/node/member: _holdfast_internal_mqtt_bridge_Settings.FailsBack":         "a setting of a bridge",
	"holdfast/node/member: _holdfast_internal_mqtt_bridge_Settings.NotificationTopic": "a setting of a bridge",
	"holdfast/node/member: _holdfast_internal_mqtt_bridge_Settings.NotifiesHere":      "a setting of a bridge",
	"holdfast/node/member: _holdfast_internal_mqtt_bridge_Settings.NotifiesThere":     "a setting of a bridge",
	"holdfast/node/member: _holdfast_internal_mqtt_bridge_Settings.IsBlock":           "a setting of a bridge",
	"holdfast/node/member: _holdfast_internal_mqtt_bridge_Settings.ResendsRetained":   "a setting of a bridge",
	"holdfast/node/member: _holdfast_internal_mqtt_bridge_Settings.Resubscribes":      "a setting of a bridge",

	"holdfast/node/member: (*Member).FinishWhenApplied": "a stopping follower waits for its last entries, but Finish must end it at once",

	"holdfast/node/member: Options.IsHeapFull": "the node measures its heap, which a simulated member must not do",

	"holdfast/node/member: DeviceInput.WildHosts": "the MQTT port passes it to the broker",

	"holdfast/node/machine: (*MQTTRegistry).HasDurableSubscriber":                      "a host decides whether QoS 0 needs the log",
	"holdfast/node/member: _holdfast_node_internal_serving_broker_Settings.QueuesQoS0": "a setting of the broker",
	"holdfast/node/member: _holdfast_node_internal_serving_broker_Broker.QueuesQoS0":   "the broker reads that setting after each reload",

	"holdfast/node/member: _holdfast_node_internal_serving_broker_Settings.For": "the member gives each account its default limits",
}

func TestAddedNamesHaveReasons(t *testing.T) {
	t.Parallel()
	dependOnSources(t)
	added, err := loadModule(t).Additions(readRelease(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, fault := range compareAdditions(added, addedNames) {
		t.Error(fault)
	}
}

func compareAdditions(added []string, reasons map[string]string) (faults []string) {
	stale := maps.Clone(reasons)
	for _, name := range added {
		path, _, _ := strings.Cut(name, ":")
		if slices.Contains(supported, path) {
			continue
		}
		delete(stale, name)
		if reasons[name] == "" {
			faults = append(faults, name+" is new; make it internal, or give its reason in addedNames")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(stale)) {
		faults = append(faults, name+" needs no reason; remove it from addedNames")
	}
	return faults
}

func TestUnlistedAndStaleNamesAreFaults(t *testing.T) {
	faults := compareAdditions(
		[]string{"holdfast/node: Free", "holdfast/node/machine: Unlisted", "holdfast/wal: Listed", "holdfast/wal: Unexplained"},
		map[string]string{"holdfast/wal: Listed": "a reason", "holdfast/wal: Unexplained": "", "holdfast/wal: Gone": "a reason"})
	if !slices.EqualFunc(faults, []string{"Unlisted is new", "Unexplained is new", "Gone needs no reason"}, strings.Contains) {
		t.Errorf("the faults are %q", faults)
	}
}

func TestAdditionsAreFoundAlsoBehindAnAlias(t *testing.T) {
	t.Parallel()
	release := must(loadExample(t, map[string]string{"store": "package store\ntype Key struct{ ID int }"}).Record())
	got := must(loadExample(t, map[string]string{
		"store":               "package store\nimport \"example/store/internal/core\"\ntype Key = core.Ident\nconst Limit, limit = 1, 2",
		"store/internal/core": "package core\ntype Ident struct{ ID, Size, size int }\nfunc (*Ident) Reset() {}\nfunc Hidden() {}",
		"extra":               "package extra\nfunc Help() {}",
	}).Additions(release))
	want := []string{"example/extra: Help", "example/store: (*Key).Reset", "example/store: Key.Size", "example/store: Limit"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
