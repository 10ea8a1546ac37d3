package jetstream

// Reconfigure applies the options that may change while a Door runs: Imports, Limits, Allowed, Served,
// Titles and MaxPayload. It ignores the others. A leader proposes the account's new limits.
func (d *Door) Reconfigure(next Options) {
	next.setDefaults()
	o := &d.options
	o.Imports, o.Limits, o.Allowed, o.Served, o.MaxPayload = next.Imports, next.Limits, next.Allowed, next.Served, next.MaxPayload
	o.Titles = next.Titles
	d.responder.SetImports(o.Imports)
	d.counters.SetMaxPayload(o.MaxPayload)
	d.sources.SetLimits(o.Limits)
	d.backups.SetLimits(o.Limits, o.MaxPayload)
	d.migration.SetLimits(o.Limits, o.MaxPayload)
	d.reports.SetAccounts(o.Served, o.Titles, o.Limits)
	if changed := d.api.SetLimits(o.Limits, o.Allowed); changed && d.leads() {
		d.api.ProposeLimits()
	}
}
