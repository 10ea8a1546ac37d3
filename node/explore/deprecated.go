// Package explore keeps the released names of the test harness that searches the states of the protocol cores.
//
// Deprecated: The harness is now holdfast/test/explore, which has no stable interface.
package explore

import "holdfast/test/explore"

// The released types. Package holdfast/test/explore documents them.
type (
	Action      = explore.Action
	Fault       = explore.Fault
	Finding     = explore.Finding
	Fingerprint = explore.Fingerprint
	Op          = explore.Op
	Report      = explore.Report
	Search      = explore.Search
	World       = explore.World
)

// The released constants.
const (
	Beat      = explore.Beat
	Begin     = explore.Begin
	Compact   = explore.Compact
	Copy      = explore.Copy
	Crash     = explore.Crash
	Cut       = explore.Cut
	Deliver   = explore.Deliver
	DeliverAt = explore.DeliverAt
	Discard   = explore.Discard
	Duplicate = explore.Duplicate
	Edit      = explore.Edit
	EditAll   = explore.EditAll
	Found     = explore.Found
	Heal      = explore.Heal
	Hold      = explore.Hold
	Image     = explore.Image
	Lose      = explore.Lose
	Park      = explore.Park
	Perform   = explore.Perform
	Propose   = explore.Propose
	Release   = explore.Release
	Return    = explore.Return
	Rollback  = explore.Rollback
	Stall     = explore.Stall
	Start     = explore.Start
	Switch    = explore.Switch
	Timeout   = explore.Timeout
	Unpark    = explore.Unpark
	Unstall   = explore.Unstall
	Wipe      = explore.Wipe
)

// NewWorld returns a world of blank members.
func NewWorld(rules []string, names ...string) *World { return explore.NewWorld(rules, names...) }

// Formed returns a world in which the members have founded their first lineage.
func Formed(rules []string, names ...string) *World { return explore.Formed(rules, names...) }

// Changing returns a world in which the member list can be changed.
func Changing(rules []string, from, to string) *World { return explore.Changing(rules, from, to) }
