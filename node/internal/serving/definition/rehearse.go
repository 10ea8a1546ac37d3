package definition

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// Rehearsal applies the definitions of one account to an empty state, to find their mistakes without a cluster.
type Rehearsal struct {
	machine *machine.Machine
	limits  machine.Limits
	batch   machine.Batch
	results machine.Results
}

// NewRehearsal begins a rehearsal for an account with these limits.
func NewRehearsal(limits machine.Limits, allowed *machine.AccountLimits) *Rehearsal {
	r := &Rehearsal{machine: machine.New(machine.Options{}), limits: limits}
	r.batch.Reset(0)
	r.batch.LimitAccount(allowed)
	_ = r.apply() // the machine takes any limits
	return r
}

// Add applies a definition. A stream must come before its consumers. Overlap describes a conflict with the
// subjects of an earlier stream, which no cluster accepts. A cluster that has the object already may not meet
// the refusal, for example because a limit was lowered later.
func (r *Rehearsal) Add(d *Definition) (overlap string, refusal *server.ApiError) {
	if d.Consumer != "" {
		return "", r.addConsumer(d)
	}
	config, refusal := d.streamConfig(r.limits)
	if refusal != nil {
		return "", refusal
	}
	if overlap := findOverlap(r.machine.Account(machine.DefaultAccount), config); overlap != "" {
		return overlap, nil
	}
	if refusal := machine.CheckFilters(config); refusal != nil {
		return "", refusal
	}
	r.batch.CreateStream(config)
	return "", r.apply()
}

func (r *Rehearsal) addConsumer(d *Definition) *server.ApiError {
	s := r.machine.Stream(d.Stream)
	if s == nil {
		return nil // the stream's mistake was reported
	}
	config, refusal := d.consumerConfig(s, r.limits)
	if refusal != nil {
		return refusal
	}
	r.batch.CreateConsumer(s.Incarnation(), config, server.ActionCreate)
	return r.apply()
}

func (r *Rehearsal) apply() *server.ApiError {
	defer r.batch.Reset(0)
	if err := r.machine.Apply(r.machine.Applied()+1, r.batch.Bytes(), &r.results); err != nil {
		return server.NewJSStreamGeneralError(err)
	}
	return r.results.Slots[0].Err
}

// findOverlap describes a subject that another stream of the account has too, or returns "".
func findOverlap(account *machine.Account, config *server.StreamConfig) string {
	for _, subject := range config.Subjects {
		for _, other := range account.Listening(subject) {
			if other.Name() != config.Name && len(other.Config().Subjects) > 0 {
				return fmt.Sprintf("the subject %q overlaps the subjects of %s", subject, Title(machine.ObjectName{Stream: other.Name()}))
			}
		}
	}
	return ""
}
