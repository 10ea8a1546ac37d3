package api

// audited reports whether somebody wants to hear of a request and its answer. Of
// private ones only refusals are told.
func (a *Service) audited(r *call, response any) bool {
	if r.endpoint == nil || r.endpoint.private && !failed(response) {
		return false
	}
	return a.advisor.WantsAudit()
}
