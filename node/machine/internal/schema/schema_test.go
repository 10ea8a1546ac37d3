package schema

import (
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// The state machine's own types around those of the server.
type (
	backup struct {
		Config *server.ConsumerConfig `json:"config"`
		State  *server.ConsumerState  `json:"state"`
	}
	limits struct {
		server.JetStreamAccountLimits
		DefaultMaxConsumers int `json:"default_max_consumers"`
		Tiers               Tiers
	}
)

// formats has the JSON of each type with no field set and with all fields set (see fill), as
// nats-server 2.15.2 wrote it. Do not update it for a later release of the server.
var formats = []struct {
	format      Format
	value       reflect.Type
	empty, full string
}{
	{Stream, reflect.TypeFor[server.StreamConfig](),
		``,
		`{"name":"c","description":"d","subjects":["f"],"retention":"interest","max_consumers":7,"max_msgs":8,"max_bytes":9,"max_age":10,"max_msgs_per_subject":11,"max_msg_size":12,"discard":"new","storage":"memory","num_replicas":15,"no_ack":true,"duplicate_window":17,"placement":{"cluster":"u","tags":["w"],"preferred":"x"},"mirror":{"name":"a","opt_start_seq":27,"opt_start_time":"1970-01-01T00:00:29.000000005Z","filter_subject":"e","subject_transforms":[{"src":"h","dest":"i"}],"external":{"api":"l","deliver":"m"},"consumer":{"name":"p","deliver_subject":"q"}},"sources":[{"name":"u","opt_start_seq":47,"opt_start_time":"1970-01-01T00:00:49.000000005Z","filter_subject":"y","subject_transforms":[{"src":"b","dest":"c"}],"external":{"api":"f","deliver":"g"},"consumer":{"name":"j","deliver_subject":"k"}}],"compression":"s2","first_seq":64,"subject_transform":{"src":"p","dest":"q"},"republish":{"src":"t","dest":"u","headers_only":true},"allow_direct":true,"mirror_direct":true,"discard_new_per_subject":true,"sealed":true,"deny_delete":true,"deny_purge":true,"allow_rollup_hdrs":true,"consumer_limits":{"inactive_threshold":82,"max_ack_pending":83},"allow_msg_ttl":true,"subject_delete_marker_ttl":85,"allow_msg_counter":true,"allow_atomic":true,"allow_msg_schedules":true,"persist_mode":"async","allow_batched":true,"metadata":{"o":"p"}}`},
	{Source, reflect.TypeFor[server.StreamSource](),
		`{"name":""}`,
		`{"name":"c","opt_start_seq":3,"opt_start_time":"1970-01-01T00:00:05.000000005Z","filter_subject":"g","subject_transforms":[{"src":"j","dest":"k"}],"external":{"api":"n","deliver":"o"},"consumer":{"name":"r","deliver_subject":"s"}}`},
	{Consumer, reflect.TypeFor[server.ConsumerConfig](),
		`{"deliver_policy":"all","ack_policy":"none","replay_policy":"instant","num_replicas":0}`,
		`{"durable_name":"c","name":"d","description":"e","deliver_policy":"last","opt_start_seq":6,"opt_start_time":"1970-01-01T00:00:08.000000005Z","ack_policy":"all","ack_wait":10,"max_deliver":11,"backoff":[13],"filter_subject":"o","filter_subjects":["q"],"replay_policy":"original","rate_limit_bps":18,"sample_freq":"t","max_waiting":20,"max_ack_pending":21,"flow_control":true,"headers_only":true,"max_batch":24,"max_expires":25,"max_bytes":26,"deliver_subject":"b","deliver_group":"c","idle_heartbeat":29,"inactive_threshold":30,"num_replicas":31,"mem_storage":true,"direct":true,"sourcing":true,"metadata":{"k":"l"},"pause_until":"1970-01-01T00:00:39.000000005Z","priority_groups":["p"],"priority_policy":"overflow","priority_timeout":43}`},
	{ConsumerBackup, reflect.TypeFor[backup](),
		`{"config":null,"state":null}`,
		`{"config":{"durable_name":"e","name":"f","description":"g","deliver_policy":"last","opt_start_seq":8,"opt_start_time":"1970-01-01T00:00:10.000000005Z","ack_policy":"all","ack_wait":12,"max_deliver":13,"backoff":[15],"filter_subject":"q","filter_subjects":["s"],"replay_policy":"original","rate_limit_bps":20,"sample_freq":"v","max_waiting":22,"max_ack_pending":23,"flow_control":true,"headers_only":true,"max_batch":26,"max_expires":27,"max_bytes":28,"deliver_subject":"d","deliver_group":"e","idle_heartbeat":31,"inactive_threshold":32,"num_replicas":33,"mem_storage":true,"direct":true,"sourcing":true,"metadata":{"m":"n"},"pause_until":"1970-01-01T00:00:41.000000005Z","priority_groups":["r"],"priority_policy":"overflow","priority_timeout":45},"state":{"delivered":{"consumer_seq":49,"stream_seq":50},"ack_floor":{"consumer_seq":52,"stream_seq":53},"pending":{"55":{"Sequence":58,"Timestamp":59}},"redelivered":{"61":62}}}`},
	{PurgeRequest, reflect.TypeFor[server.JSApiStreamPurgeRequest](),
		`{}`,
		`{"seq":2,"filter":"d","keep":4}`},
	{PauseRequest, reflect.TypeFor[server.JSApiConsumerPauseRequest](),
		`{"pause_until":"0001-01-01T00:00:00Z"}`,
		`{"pause_until":"1970-01-01T00:00:02.000000005Z"}`},
	{AccountLimits, reflect.TypeFor[limits](),
		`{"max_memory":0,"max_storage":0,"max_streams":0,"max_consumers":0,"max_ack_pending":0,"memory_max_stream_bytes":0,"storage_max_stream_bytes":0,"max_bytes_required":false,"default_max_consumers":0}`,
		`{"max_memory":2,"max_storage":3,"max_streams":4,"max_consumers":5,"max_ack_pending":6,"memory_max_stream_bytes":7,"storage_max_stream_bytes":8,"max_bytes_required":true,"default_max_consumers":10,"tiers":[{"present":true,"max_memory":14,"max_storage":15,"max_streams":16,"max_consumers":17,"max_ack_pending":18,"memory_max_stream_bytes":19,"storage_max_stream_bytes":20,"max_bytes_required":true},{},{},{},{}]}`},
}

// fill sets every field of the layout in v, each to a value of its own where the type allows.
func fill(v reflect.Value, layout reflect.Type, next *int64) {
	*next++
	switch v.Kind() {
	case reflect.Struct:
		if layout == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Unix(*next, 5).UTC()))
			return
		}
		for field := range layout.Fields() {
			fill(v.FieldByName(field.Name), field.Type, next)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), layout.Elem(), next)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), layout.Elem(), next)
	case reflect.Array:
		fill(v.Index(0), layout.Elem(), next)
	case reflect.Map:
		key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, layout.Key(), next)
		fill(element, layout.Elem(), next)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, element)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString(string(rune('a' + *next%26)))
	default:
		number := *next
		if layout == reflect.TypeFor[storage]() {
			number = int64(server.MemoryStorage)
		} else if layout != v.Type() && layout.PkgPath() != "" { // another policy
			number = 1
		}
		v.Set(reflect.ValueOf(number).Convert(v.Type()))
	}
}

func TestFormatsNeverChange(t *testing.T) {
	for _, c := range formats {
		empty, full := reflect.New(c.value), reflect.New(c.value)
		fill(full.Elem(), c.format.layout, new(int64))
		if got, _ := c.format.Encode(empty.Interface()); string(got) != c.empty {
			t.Errorf("an empty %v is written as\n%s\nwant\n%s", c.value, got, c.empty)
		}
		if got, err := c.format.Encode(full.Interface()); string(got) != c.full {
			t.Errorf("a full %v is written as\n%s (%v)\nwant\n%s", c.value, got, err, c.full)
		}
		if err := c.format.Decode([]byte(c.full), empty.Interface()); err != nil || !reflect.DeepEqual(empty.Interface(), full.Interface()) {
			t.Errorf("a full %v is read as %+v (%v)", c.value, empty, err)
		}
	}
}

func TestPoliciesAreReadAsTheyWere(t *testing.T) {
	for text, want := range map[string]*server.ConsumerConfig{
		`{}`:                             {DeliverPolicy: server.DeliverAll, AckPolicy: server.AckNone, ReplayPolicy: server.ReplayInstant, PriorityPolicy: server.PriorityNone},
		`{"deliver_policy":"undefined"}`: {DeliverPolicy: server.DeliverAll},
		`{"deliver_policy":"last_per_subject","ack_policy":"flow_control"}`: {DeliverPolicy: server.DeliverLastPerSubject, AckPolicy: server.AckFlowControl},
		`{"ack_policy":"Explicit"}`:                                         nil,
		`{"ack_policy":null}`:                                               nil,
	} {
		got := &server.ConsumerConfig{}
		if err := Consumer.Decode([]byte(text), got); (err != nil) != (want == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%s is read as %+v (%v), want %+v", text, got, err, want)
		}
	}
	for text, want := range map[string]*server.StreamConfig{
		`{}`: {Retention: server.LimitsPolicy, Discard: server.DiscardOld, Compression: server.NoCompression, PersistMode: server.DefaultPersistMode},
		`{"discard":"NEW","compression":"s\u0032","persist_mode":""}`: {Discard: server.DiscardNew, Compression: server.S2Compression},
		`{"sources":[null],"unknown":1}`:                              {Sources: []*server.StreamSource{nil}},
		`{"storage":"disk"}`:                                          nil,
	} {
		got := &server.StreamConfig{}
		if err := Stream.Decode([]byte(text), got); (err != nil) != (want == nil) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%s is read as %+v (%v), want %+v", text, got, err, want)
		}
	}
	for code, want := range []server.ConsumerAction{server.ActionCreateOrUpdate, server.ActionUpdate, server.ActionCreate, server.ActionCreateOrUpdate} {
		if got := Action(uint64(code)); got != want || ActionCode(want) != uint64(code%3) {
			t.Errorf("code %d is the action %v, want %v, whose code is %d", code, got, want, ActionCode(want))
		}
	}
}

// encoding/json must not meet a type whose tags or methods a dependency update can change.
func TestLayoutsHoldNoThirdPartyType(t *testing.T) {
	var check func(layout reflect.Type)
	check = func(layout reflect.Type) {
		if strings.Contains(layout.PkgPath(), ".") {
			t.Errorf("a format holds %v of %s", layout, layout.PkgPath())
		}
		switch kind := layout.Kind(); {
		case layout.PkgPath() == "time":
		case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map:
			check(layout.Elem())
		case kind == reflect.Struct:
			for field := range layout.Fields() {
				check(field.Type)
			}
		case layout == reflect.TypeFor[int]():
			t.Error("a format holds an int, whose range depends on the processor")
		case kind == reflect.Interface:
			t.Errorf("a format holds %v, which can be any type", layout)
		}
	}
	for _, c := range formats {
		check(c.format.layout)
	}
}

func TestALimitBeyond32BitsIsDecodedEverywhere(t *testing.T) {
	var config server.ConsumerConfig
	if err := Consumer.Decode([]byte(`{"max_ack_pending":9223372036854775807}`), &config); err != nil || config.MaxAckPending != math.MaxInt {
		t.Errorf("%d, %v", config.MaxAckPending, err)
	}
}
