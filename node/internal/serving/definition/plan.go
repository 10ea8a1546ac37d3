package definition

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/tomltext"
	"holdfast/node/machine"
)

// Action says what a definition needs.
type Action uint8

// The actions. The last three are for a definition that was applied already.
const (
	Create  Action = iota + 1
	Update         // the definition is new or edited, and the object differs
	Record         // the definition is new or edited, and the object equals it
	Wait           // a restore or a migration has the stream, or a consumer's stream is missing
	Refuse         // see Step.Problem
	InForce        // the object equals the definition
	Drift          // a client has changed the object
	Deleted        // a client has deleted the object
)

// Step is the result of comparing a definition with the state.
type Step struct {
	Action  Action
	Changes []Change // from the object to the definition
	// Problem is "" or a sentence with the remedy.
	Problem string
	// Reapply has the consumers whose definitions count as edited once the update of their stream is applied.
	Reapply []machine.ObjectName
}

// Change is a difference in one field. The values are TOML.
type Change struct {
	Key, From, To string
	field         int
}

// Plan compares a definition with the state. Limits is nil if this node does not serve the account. The API
// may still refuse a Create or an Update.
func Plan(m *machine.Machine, d *Definition, limits *machine.Limits) Step {
	if limits == nil {
		return d.refuse("the account has no JetStream; enable it in nats.include on all members, or push its JWT")
	}
	account := m.Account(d.Account)
	s, applied := account.Stream(d.Stream), m.Declared(d.ObjectName) == d.Declaration().Digest
	restoring := slices.ContainsFunc(account.Intakes(), func(intake *machine.Stream) bool { return intake.Name() == d.Stream })
	switch missing := Stored(m, d.ObjectName) == nil; {
	case s != nil && s.Migration().Open && !applied:
		return Step{Action: Wait, Problem: "the definition of " + Title(d.ObjectName) + " waits for a migration; let `holdfast migrate` finish, or run it again"}
	case restoring, s != nil && s.Migration().Open, s == nil && d.Consumer != "":
		return Step{Action: Wait}
	case missing && applied:
		return Step{Action: Deleted, Problem: "drift: " + Title(d.ObjectName) + " was deleted; reload a node to create it again, or remove its definition"}
	case missing:
		return Step{Action: Create}
	case d.Consumer == "":
		config, err := d.streamConfig(*limits)
		if err != nil {
			return d.Refused(err)
		}
		s.Imply(config)
		step := planUpdate(d, s, config, applied)
		if step.Action == Update {
			step.Reapply = heirs(m, s, config)
		}
		return step
	}
	c := s.Consumer(d.Consumer)
	config, err := d.consumerConfig(s, *limits)
	if err != nil {
		return d.Refused(err)
	}
	config.Name, config.PauseUntil = c.Config().Name, c.Config().PauseUntil // no update changes these
	if applied {
		d.keepInherited(config, c, *limits)
	}
	return planUpdate(d, c, config, applied)
}

// Stored returns a pointer to the configuration of an object, or nil. Every update replaces the pointer.
func Stored(m *machine.Machine, name machine.ObjectName) any {
	switch s := m.Account(name.Account).Stream(name.Stream); {
	case s == nil:
	case name.Consumer == "":
		return s.Config()
	case s.Consumer(name.Consumer) != nil:
		return s.Consumer(name.Consumer).Config()
	}
	return nil
}

// object is a stream or a consumer, with the type of its configuration.
type object[C any] interface {
	Config() *C
	Forbids(*C) bool
	ShrinksBy(*C) string
}

func planUpdate[C any](d *Definition, o object[C], config *C, applied bool) (step Step) {
	changes := differences(o.Config(), config)
	var keys, fixed []string
	for i := range changes {
		c, alone := &changes[i], *o.Config()
		c.Key = d.keyOf(c.Key)
		reflect.ValueOf(&alone).Elem().Field(c.field).Set(reflect.ValueOf(config).Elem().Field(c.field))
		if keys = append(keys, c.Key); o.Forbids(&alone) {
			fixed = append(fixed, c.Key)
		}
	}
	switch {
	case len(changes) == 0 && applied:
		step.Action = InForce
	case len(changes) == 0:
		step.Action = Record
	case applied:
		step = Step{Action: Drift, Problem: fmt.Sprintf("drift: %s differs from its definition in %s; change it back, or edit the definition (see `holdfast definitions --diff`)",
			Title(d.ObjectName), strings.Join(keys, ", "))}
	case len(fixed) > 0:
		step = d.refuse("JetStream forbids this change of " + strings.Join(fixed, ", ") + "; undo the edit, or delete the object with its data to have it created anew")
	case !d.AllowShrink && o.ShrinksBy(config) != "":
		step = d.refuse("the new " + d.keyOf(o.ShrinksBy(config)) + " would remove stored messages; correct it, or add allow_shrink = true")
	default:
		step.Action = Update
	}
	step.Changes = changes
	return step
}

// keyOf returns the key under which the file has a field of the API.
func (d *Definition) keyOf(field string) string {
	if key, ok := bucketKeys[field]; ok && strings.HasPrefix(d.Stream, bucketPrefix) {
		return key
	}
	return field
}

// Refused returns the step of a definition for which the API has returned an error.
func (d *Definition) Refused(err *server.ApiError) Step {
	if server.IsNatsErr(err, server.JSStreamSubjectOverlapErr) {
		return d.refuse(err.Error() + "; change the subjects of one of the two, or delete the other stream")
	}
	return d.refuse(err.Error() + "; correct the definition or remove the cause, and reload")
}

func (d *Definition) refuse(why string) Step {
	return Step{Action: Refuse, Problem: "the definition of " + Title(d.ObjectName) + " is not applied: " + why}
}

// differences compares two normalized configurations.
func differences[C any](old, config *C) (changes []Change) {
	if reflect.DeepEqual(old, config) {
		return nil
	}
	a, b := reflect.ValueOf(old).Elem(), reflect.ValueOf(config).Elem()
	for i, key := range tomltext.Keys(a.Type(), style.Tag) {
		if key == "" {
			continue
		}
		if from, to := style.Literal(key, a.Field(i).Interface()), style.Literal(key, b.Field(i).Interface()); from != to {
			changes = append(changes, Change{key, from, to, i})
		}
	}
	return changes
}

// Preview returns the lines of `holdfast definitions --diff` for a definition, and whether a reload would
// change its object. The arguments are those of Plan.
func Preview(m *machine.Machine, d *Definition, limits *machine.Limits) (text string, changes bool) {
	step, title := Plan(m, d, limits), Title(d.ObjectName)
	switch a := step.Action; {
	case a == Create, a == Deleted, a == Wait && d.Consumer != "" && Stored(m, d.ObjectName) == nil:
		text, changes = "create "+title+"\n", true
	case a == Update:
		text, changes = "update "+title+"\n", true
	case a == Wait:
		text = title + " waits for the end of a restore or a migration\n"
	case a == Drift:
		text = "drift: " + title + " stays as it is until its definition is edited\n"
	case a == Refuse:
		text = step.Problem + "\n"
	}
	for _, c := range step.Changes {
		text += fmt.Sprintf("  %s: %s -> %s\n", c.Key, c.From, c.To)
	}
	if len(step.Reapply) > 0 {
		text += "  and its declared consumers get their definitions again, without the removed limit\n"
	}
	if !changes || d.Consumer != "" {
		return text, changes
	}
	if config, err := d.streamConfig(*limits); err != nil {
		return d.Refused(err).Problem + "\n", false
	} else if overlap := findOverlap(m.Account(d.Account), config); overlap != "" {
		text += "  but not while " + overlap + "\n"
	}
	return text, true
}
