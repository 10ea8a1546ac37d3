package fitness

import "slices"

// The reports also tell operators which links are broken.

// Witness returns a linked process that reports a link to the named member, or "".
func (r *Ranking) Witness(name string) string {
	for _, witness := range r.cfg.Linked() {
		if slices.Contains(r.others[witness].report.linked, name) {
			return witness
		}
	}
	return ""
}

// BrokenLinks lists the members to which a linked member has had no link for some seconds, although
// this member is linked with them.
func (r *Ranking) BrokenLinks(name string) []string {
	if o := r.others[name]; o != nil && o.splitTicks >= linkTicks {
		return r.missingLinks(name, o)
	}
	return nil
}

func (r *Ranking) missingLinks(name string, o *other) (missing []string) {
	if !o.reported || !slices.Contains(r.cfg.Peers.Members, name) {
		return nil
	}
	for _, member := range r.cfg.Peers.Members {
		if member != name && r.others[member] != nil && !slices.Contains(o.report.linked, member) {
			missing = append(missing, member)
		}
	}
	return missing
}
