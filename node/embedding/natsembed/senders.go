package natsembed

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/config"
	"holdfast/node/machine"
	"holdfast/node/serving/definition"
)

// followSenders takes the users of a configuration.
func (ls *Links) followSenders(in *included) {
	names := map[string]string{}
	maps.Copy(names, in.userNames)
	maps.Copy(names, in.keyNames)
	ls.senderNames.Store(&names)
}

// senderName returns the name that a stream records for a verified login.
func (ls *Links) senderName(login string) string {
	return cmp.Or((*ls.senderNames.Load())[login], login)
}

// warnOfUnnamedSenders warns of the declared streams whose publishes can enter the cluster at a member that does not know
// their senders.
func (in *included) warnOfUnnamedSenders(cfg *config.Config) {
	ways := in.planOfFile(newTopology(in, cfg.Cluster.Name, len(cfg.Cluster.Members) > 1)).ways
	ignore := func(string, string, ...any) {} // checkDefinitions complains
	in.resolveDefinitions(cfg.Definitions(), ignore, func(d definition.Written, a includedAccount) {
		var stream server.StreamConfig
		if d.Consumer != "" || json.Unmarshal([]byte(d.Config), &stream) != nil || !machine.AsksForSenders(&stream) {
			return
		}
		if i := slices.IndexFunc(stream.Subjects, ways.layout(a.name).local.IsCentral); i >= 0 {
			cfg.Warn(d.Path+".metadata", "%s: one member takes %s for the whole cluster, so NATS, HTTP and QoS 0 get no sender at the other members; "+
				"the cause is a hub or a gateway together with a port for leaf nodes, a mapping or an exported service; remove one of them",
				definition.Title(d.ObjectName), stream.Subjects[i])
		}
	})
}
