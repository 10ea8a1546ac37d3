package schema

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

// names lists the JSON of a policy's values. A value is written under its first name.
type names[P ~int | ~uint8] []struct {
	value P
	json  string
}

func (n names[P]) encode(value P) ([]byte, error) {
	for _, name := range n {
		if name.value == value {
			return []byte(name.json), nil
		}
	}
	return nil, fmt.Errorf("policy %d has no name", int(value))
}

func (n names[P]) decode(text string, value *P) error {
	for _, name := range n {
		if name.json == text {
			*value = name.value
			return nil
		}
	}
	return fmt.Errorf("unknown policy %q", text)
}

// These types have the values of the server's policies, but none of their methods.
type (
	retention      server.RetentionPolicy
	discard        server.DiscardPolicy
	storage        server.StorageType
	compression    server.StoreCompression
	persistMode    server.PersistModeType
	deliverPolicy  server.DeliverPolicy
	ackPolicy      server.AckPolicy
	replayPolicy   server.ReplayPolicy
	priorityPolicy server.PriorityPolicy
)

var retentionNames = names[retention]{
	{retention(server.LimitsPolicy), `"limits"`},
	{retention(server.InterestPolicy), `"interest"`},
	{retention(server.WorkQueuePolicy), `"workqueue"`},
}

func (p retention) MarshalJSON() ([]byte, error)     { return retentionNames.encode(p) }
func (p *retention) UnmarshalJSON(data []byte) error { return retentionNames.decode(string(data), p) }

var discardNames = names[discard]{
	{discard(server.DiscardOld), `"old"`},
	{discard(server.DiscardNew), `"new"`},
}

func (p discard) MarshalJSON() ([]byte, error) { return discardNames.encode(p) }

// UnmarshalJSON ignores case.
func (p *discard) UnmarshalJSON(data []byte) error {
	return discardNames.decode(strings.ToLower(string(data)), p)
}

var storageNames = names[storage]{
	{storage(server.FileStorage), `"file"`},
	{storage(server.MemoryStorage), `"memory"`},
}

func (p storage) MarshalJSON() ([]byte, error)     { return storageNames.encode(p) }
func (p *storage) UnmarshalJSON(data []byte) error { return storageNames.decode(string(data), p) }

var compressionNames = names[compression]{
	{compression(server.NoCompression), `"none"`},
	{compression(server.S2Compression), `"s2"`},
}

func (p compression) MarshalJSON() ([]byte, error) { return compressionNames.encode(p) }

// UnmarshalJSON accepts escape sequences in the name.
func (p *compression) UnmarshalJSON(data []byte) error {
	var name string
	if err := json.Unmarshal(data, &name); err != nil {
		return err
	}
	return compressionNames.decode(`"`+name+`"`, p)
}

var persistModeNames = names[persistMode]{
	{persistMode(server.DefaultPersistMode), `"default"`},
	{persistMode(server.AsyncPersistMode), `"async"`},
	{persistMode(server.DefaultPersistMode), `""`},
}

func (p persistMode) MarshalJSON() ([]byte, error) { return persistModeNames.encode(p) }
func (p *persistMode) UnmarshalJSON(data []byte) error {
	return persistModeNames.decode(string(data), p)
}

var deliverPolicyNames = names[deliverPolicy]{
	{deliverPolicy(server.DeliverAll), `"all"`},
	{deliverPolicy(server.DeliverLast), `"last"`},
	{deliverPolicy(server.DeliverNew), `"new"`},
	{deliverPolicy(server.DeliverByStartSequence), `"by_start_sequence"`},
	{deliverPolicy(server.DeliverByStartTime), `"by_start_time"`},
	{deliverPolicy(server.DeliverLastPerSubject), `"last_per_subject"`},
	{deliverPolicy(server.DeliverAll), `"undefined"`},
}

// MarshalJSON writes an unknown value as "undefined", which is read back as "all".
func (p deliverPolicy) MarshalJSON() ([]byte, error) {
	if data, err := deliverPolicyNames.encode(p); err == nil {
		return data, nil
	}
	return []byte(`"undefined"`), nil
}

func (p *deliverPolicy) UnmarshalJSON(data []byte) error {
	return deliverPolicyNames.decode(string(data), p)
}

var ackPolicyNames = names[ackPolicy]{
	{ackPolicy(server.AckNone), `"none"`},
	{ackPolicy(server.AckAll), `"all"`},
	{ackPolicy(server.AckExplicit), `"explicit"`},
	{ackPolicy(server.AckFlowControl), `"flow_control"`},
}

func (p ackPolicy) MarshalJSON() ([]byte, error)     { return ackPolicyNames.encode(p) }
func (p *ackPolicy) UnmarshalJSON(data []byte) error { return ackPolicyNames.decode(string(data), p) }

var replayPolicyNames = names[replayPolicy]{
	{replayPolicy(server.ReplayInstant), `"instant"`},
	{replayPolicy(server.ReplayOriginal), `"original"`},
}

func (p replayPolicy) MarshalJSON() ([]byte, error) { return replayPolicyNames.encode(p) }
func (p *replayPolicy) UnmarshalJSON(data []byte) error {
	return replayPolicyNames.decode(string(data), p)
}

var priorityPolicyNames = names[priorityPolicy]{
	{priorityPolicy(server.PriorityNone), `"none"`},
	{priorityPolicy(server.PriorityOverflow), `"overflow"`},
	{priorityPolicy(server.PriorityPinnedClient), `"pinned_client"`},
	{priorityPolicy(server.PriorityPrioritized), `"prioritized"`},
}

func (p priorityPolicy) MarshalJSON() ([]byte, error) { return priorityPolicyNames.encode(p) }
func (p *priorityPolicy) UnmarshalJSON(data []byte) error {
	return priorityPolicyNames.decode(string(data), p)
}

// actions are the actions of a create-consumer command, by their code in the log.
var actions = []server.ConsumerAction{server.ActionCreateOrUpdate, server.ActionUpdate, server.ActionCreate}

// ActionCode returns the code of an action. An unknown action means "create or update".
func ActionCode(action server.ConsumerAction) uint64 {
	return uint64(max(slices.Index(actions, action), 0))
}

// Action returns the action of a code. An unknown code means "create or update".
func Action(code uint64) server.ConsumerAction {
	if code >= uint64(len(actions)) {
		return server.ActionCreateOrUpdate
	}
	return actions[code]
}
