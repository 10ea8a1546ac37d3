package recorder

// HadUsers reports whether the member has run with users, and no operator has consented to their removal.
func (n *NextStart) HadUsers() bool { return n.keeper.HadUsers() }

// SetHadUsers changes that, and waits some time for the record's disk.
func (n *NextStart) SetHadUsers(had bool) {
	if had != n.keeper.HadUsers() {
		n.keeper.SetHadUsers(had)
		within(stopTimeout, func() { _ = n.keeper.Save() }) // the log and the status report a failure
	}
}
