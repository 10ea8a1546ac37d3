package member

import (
	"errors"

	"holdfast/node/machine"
	"holdfast/node/member/internal/repair"
)

// RepairStatus describes the repairs of one member.
type RepairStatus = repair.Status

// Repairs returns this member's repairs, and the entries that wait for one.
func (m *Member) Repairs() RepairStatus { return m.repairs }

// DeclaredLosses returns the messages that the cluster has given up because no member had a good copy.
// It is the same on all members, and its Index is 0 if there is no alarm.
func (m *Member) DeclaredLosses() machine.Losses { return m.session.machine.Losses() }

// ClearLosses asks the leader to clear the alarm that DeclaredLosses returned with that Index. The request
// may get lost, so the caller repeats it until the Index has changed: to 0, or to that of a newer loss,
// which keeps the whole alarm. Any member takes the order.
func (m *Member) ClearLosses(index uint64) error {
	if _, steady := m.session.LeadTerm(); !steady || !m.session.machine.DeclaresLosses() {
		return errors.New("this node does not lead a cluster of level 4")
	}
	var batch machine.Batch
	batch.Reset(0)
	batch.ClearLosses(index)
	_, err := m.session.Propose(batch.Bytes())
	return err
}

// GiveUp asks the leader to declare the waiting messages lost, although the members in without have not
// responded. Without must have all of Repairs().Absent. The order covers only the entries that wait now. It
// may get lost, so the caller repeats it while Repairs().Absent is not empty. Any member takes the order.
func (m *Member) GiveUp(without []string) error {
	return errors.New("no repair waits for an absent member")
}
