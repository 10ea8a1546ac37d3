package describe

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/readers"
	"holdfast/node/jetstream/internal/source"
	"holdfast/node/machine"
)

// Describer builds the descriptions of the streams and consumers of one account.
type Describer struct {
	*env.Env
	consumers *consume.Set
	sources   *source.Set
	readers   *readers.Service
}

// Init prepares the Describer. It calls no other component.
func (de *Describer) Init(e *env.Env, consumers *consume.Set, sources *source.Set, readers *readers.Service) {
	*de = Describer{Env: e, consumers: consumers, sources: sources, readers: readers}
}

// State returns the state of a stream. Its number of consumers includes the readers.
func (de *Describer) State(s *machine.Stream) server.StreamState {
	state := s.State()
	state.Consumers += de.readers.Count(s)
	return state
}

// Hosted returns the stream's readers on this member, ordered by name.
func (de *Describer) Hosted(s *machine.Stream) []*machine.Consumer { return de.readers.Hosted(s) }

// Sources describes the mirror or the sources of a stream.
func (de *Describer) Sources(s *machine.Stream) (*server.StreamSourceInfo, []*server.StreamSourceInfo) {
	return de.sources.Describe(s)
}

// Stream describes a stream for an info response.
func (de *Describer) Stream(s *machine.Stream) *server.StreamInfo {
	config := *s.Config()
	config.Metadata = withVersion(config.Metadata)
	mirror, sources := de.sources.Describe(s)
	return &server.StreamInfo{
		Config:    config,
		Created:   s.Created(),
		State:     de.State(s),
		Domain:    de.Domain,
		Cluster:   de.Group("S", s.Incarnation()),
		Mirror:    mirror,
		Sources:   sources,
		TimeStamp: de.Time(),
	}
}

// Alternates returns the stream and its mirrors, from which the clients of a cluster may read too. It
// returns nil if there is no mirror (streamAlternates of the NATS server).
func (de *Describer) Alternates(s *machine.Stream) []server.StreamAlternate {
	cluster := de.Node.Cluster()
	if cluster == nil {
		return nil
	}
	mirrors := de.Account.MirrorsOf(s.Name())
	if len(mirrors) == 0 {
		return nil
	}
	alternates := make([]server.StreamAlternate, 0, 1+len(mirrors))
	for _, name := range append([]string{s.Name()}, mirrors...) {
		alternates = append(alternates, server.StreamAlternate{Name: name, Domain: de.Domain, Cluster: cluster.Name})
	}
	return alternates
}

// Consumer describes a consumer for an info response.
func (de *Describer) Consumer(m *machine.Consumer) *server.ConsumerInfo {
	config := *m.Config()
	config.Metadata, config.Replicas = withVersion(config.Metadata), m.Replicas()
	state := m.State()
	info := &server.ConsumerInfo{
		Stream:         m.Stream().Name(),
		Name:           m.Name(),
		Created:        m.Created(),
		Config:         &config,
		Delivered:      state.Delivered,
		AckFloor:       state.AckFloor,
		NumAckPending:  state.NumAckPending,
		NumRedelivered: state.NumRedelivered,
		NumPending:     state.NumPending,
		TimeStamp:      de.Time(),
	}
	readers.ShowStart(info)
	if config.PauseUntil != nil {
		left := config.PauseUntil.Sub(info.TimeStamp)
		if info.Paused = left > 0; info.Paused {
			info.PauseRemaining = left
		}
	}
	if len(config.PriorityGroups) > 0 {
		info.PriorityGroups = []server.PriorityGroupState{{Group: config.PriorityGroups[0]}}
	}
	if !m.IsCursor() {
		info.Cluster = de.Group("C", m.Incarnation())
		de.consumers.FillInfo(m, info)
		return info
	}
	if cluster := de.Node.Cluster(); cluster != nil { // like a consumer of JetStream with one replica
		info.Cluster = &server.ClusterInfo{Name: cluster.Name, Leader: de.NodeName}
	}
	de.readers.FillInfo(m, info)
	return info
}

// Group describes the cluster as the Raft group of a stream (kind "S") or a consumer (kind "C"). It
// returns nil on a single node.
func (de *Describer) Group(kind string, of machine.Incarnation) *server.ClusterInfo {
	cluster := de.Node.Cluster()
	if cluster == nil {
		return nil
	}
	group := *cluster
	group.RaftGroup = de.RaftGroup(kind, of)
	return &group
}

// RaftGroup returns the name of such a group. There is really only one group, but tools use these
// names to tell streams and consumers apart.
func (de *Describer) RaftGroup(kind string, of machine.Incarnation) string {
	return fmt.Sprintf("%s-R%dF-%08s", kind, de.Members(), strconv.FormatUint(uint64(of), 36))
}

// withVersion returns a copy of metadata with the version and the API level of this server, which are
// never stored.
func withVersion(metadata map[string]string) map[string]string {
	all := make(map[string]string, len(metadata)+2)
	maps.Copy(all, metadata)
	all[server.JSServerVersionMetadataKey] = server.VERSION
	all[server.JSServerLevelMetadataKey] = strconv.Itoa(server.JSApiLevel)
	return all
}

// PublicConsumers returns the consumers of a stream that the API shows, ordered by name.
func PublicConsumers(s *machine.Stream) []*machine.Consumer {
	return slices.DeleteFunc(s.Consumers(), (*machine.Consumer).Direct)
}
