package member

import (
	"fmt"
	"strings"

	"holdfast/mesh"
	"holdfast/node/member/internal/tick"
)

// reportOutages tells the membership core once a second what is known about the members without a link.
func (s *session) reportOutages() {
	if !s.ticks.Every(tick.PerSecond) {
		return
	}
	for _, name := range s.replica.Contacts() {
		if !s.links.IsLinked(name) {
			outage := s.options.Outage(name)
			outage.Witness, outage.Routed = s.ranking.Witness(name), s.routes.Routed(name)
			s.replica.SetOutage(name, outage)
		}
	}
}

// describeBrokenLinks adds the broken links between other members to a view.
func (s *session) describeBrokenLinks(view *mesh.View) {
	for i := range view.Members {
		m := &view.Members[i]
		if broken := s.ranking.BrokenLinks(m.Name); len(broken) > 0 && m.Reason == "" {
			m.Reason = fmt.Sprintf("its mesh link to %s is broken", strings.Join(broken, ", "))
			m.Remedy = fmt.Sprintf("check the firewall between them; `holdfast status` on %s shows the addresses and the error", m.Name)
		}
	}
}
