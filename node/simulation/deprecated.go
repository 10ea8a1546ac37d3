// Package simulation keeps the released names of the test harness that runs whole clusters in virtual time.
//
// Deprecated: The harness is now holdfast/test/simulation, which has no stable interface.
package simulation

import "holdfast/test/simulation"

// The released types. Package holdfast/test/simulation documents them.
type (
	Mutation = simulation.Mutation
	Options  = simulation.Options
	Result   = simulation.Result
)

// The released constants.
const (
	AckInvented      = simulation.AckInvented
	AcksForgotten    = simulation.AcksForgotten
	BatchesRemoved   = simulation.BatchesRemoved
	ClocksStop       = simulation.ClocksStop
	EarlyWritten     = simulation.EarlyWritten
	EntriesSwapped   = simulation.EntriesSwapped
	EntryChanged     = simulation.EntryChanged
	FramesLost       = simulation.FramesLost
	IDsRemoved       = simulation.IDsRemoved
	LifetimesCut     = simulation.LifetimesCut
	MessagesDelayed  = simulation.MessagesDelayed
	MessagesRepeated = simulation.MessagesRepeated
	NoMutation       = simulation.NoMutation
	ReadCached       = simulation.ReadCached
	SequenceShifted  = simulation.SequenceShifted
	StepsChanged     = simulation.StepsChanged
	TimesChanged     = simulation.TimesChanged
	VotesForAll      = simulation.VotesForAll
)

// Run makes one run, which depends on nothing but its options.
func Run(o Options) Result { return simulation.Run(o) }
