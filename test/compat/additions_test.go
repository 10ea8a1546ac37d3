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
	"holdfast/node/bus: (*Link).InboxServer":           "the JetStream front end reaches its bus only through methods",
	"holdfast/node/bus: (*Link).ReachesServer":         "the JetStream front end reaches its bus only through methods",
	"holdfast/node/bus: (*Link).Maps":                  "the JetStream front end finds it as an optional method of its bus",
	"holdfast/node/machine: (*Stream).AwaitsOutbox":    "all front ends need it for their back pressure",
	"holdfast/node/machine: (*Stream).AwaitsOutboxFor": "the same, where a publish is refused",

	"holdfast/node/member: (*Member).EachFillingStream": "the node slows the senders to these streams",

	"holdfast/node/machine: _holdfast_node_machine_internal_outbox_Notice.ForSessions": "the JetStream front end drains these notices",

	"holdfast/node/machine: (*_holdfast_node_machine_internal_mqtt_queue).SampleSubjects": "the status names the topic that fills a queue",

	"holdfast/node/machine: (*MQTTRegistry).LossesCleared": "a broker drops the counts that it holds at a clear",

	"holdfast/node/machine: (*MQTTSession).ExtraCopies":   "the broker orders its own messages among the session's copies",
	"holdfast/node/machine: MQTTDelivery.IsExtra":         "the same",
	"holdfast/node/member: MQTTOptions.CopyPerIdentifier": "the node passes that key to its brokers",

	"holdfast/node/member: _holdfast_node_internal_serving_broker_Broker.CopyPerIdentifier": "the same",
	"holdfast/node/member: _holdfast_node_internal_serving_broker_Broker.IsHeapFull":        "a broker queues less for slow devices then",

	"holdfast/node/member: Memory.HostLimit":        "the node reads the limits, and the member knows whether its state has outgrown one",
	"holdfast/wal: (*Dir).SaveOutgrown":             "a member must know after a restart that it has outgrown its container",
	"holdfast/wal: (*Dir).Outgrown":                 "it reads that note",
	"holdfast/node/member: (*Member).ShareOutgrown": "the members' reports carry it",
	"holdfast/node/member: (*Member).MemoryWarning": "the status says so",

	"holdfast/node/member: (*Member).IsLoweredByRAMDisk": "a finding must not blame the clients that such a limit refuses",

	"holdfast/node/member: DeviceInput.IsExcess": "the broker must record the topic alias of a message that the port drops",

	"holdfast/node/member: _holdfast_internal_mqtt_bridge_Settings.HasOverruledTopic": "`holdfast upgrade` and `holdfast check` name only the effects that apply",
	"holdfast/node/member: (*Member).MayBeInContainer":                                "the same",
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
