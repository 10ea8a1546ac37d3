package member

import "holdfast/node/member/internal/memory"

// chooseRAM returns the RAM that sets this member's budget, and saves what memory.Container must know after a restart.
func (m *Member) chooseRAM(state, storeBytes, quarantinedBytes int64, isUpgrading bool) memory.RAM {
	ram := memory.RAM(m.options.Memory(m.session.store.Size() + quarantinedBytes))
	ram = m.container.Choose(ram, state, storeBytes+quarantinedBytes, isUpgrading)
	if outgrown := m.container.Outgrown; outgrown != m.savedOutgrown {
		if err := m.options.Dir.SaveOutgrown(outgrown); err != nil { // the next measurement tries again
			m.options.Logger.Warn("cannot save that this member has outgrown its container; after a restart, the container's budget would count", "error", err)
		} else {
			m.savedOutgrown = outgrown
		}
	}
	return ram
}

// ShareOutgrown takes the largest result of this call at the other members, in bytes, and returns this member's.
// Members in containers need it to keep their hosts' memory budgets together.
func (m *Member) ShareOutgrown(heard int64) int64 { return m.container.Share(heard) }

// MayBeInContainer is false if this member knows that a finalization leaves its memory budget alone.
func (m *Member) MayBeInContainer() bool { return m.container.MayLowerBudget() }
