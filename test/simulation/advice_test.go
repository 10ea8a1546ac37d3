package simulation

import (
	"strings"
	"testing"

	"holdfast/test/tier"
)

// says returns everything that a host's status says about the members.
func (h *host) says() string {
	view := h.process.member.View()
	text := view.ListChange
	for _, m := range view.Members {
		text += "\n" + m.Name + ": " + m.Reason + "; " + m.Remedy
	}
	return text
}

// wantSaid checks that a text has all wanted phrases and none of the others.
func wantSaid(t *testing.T, text string, wanted, unwanted []string) {
	t.Helper()
	for _, phrase := range wanted {
		if !strings.Contains(text, phrase) {
			t.Errorf("%q is missing:\n%s", phrase, text)
		}
	}
	for _, phrase := range unwanted {
		if strings.Contains(text, phrase) {
			t.Errorf("it says %q:\n%s", phrase, text)
		}
	}
}

// All three members name a broken link, and nobody is told to start a member that runs.
func TestBrokenLinkIsNamed(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := formedWorld(t, 1, func(p *plan) { p.kinds = nil })
	n1, n2, n3 := w.hosts[0], w.hosts[1], w.hosts[2]
	w.lead(t, n1)
	n3.tight = true // so n2 stays stranded
	w.sever(n1, n2)
	w.runUntil(w.now+40*second, nil)
	wrong := []string{"start ", "holdfast found"}
	wantSaid(t, n1.says(), []string{"n2 is running", "n3 is connected to it", "n1 and n2 reach each other"}, wrong)
	wantSaid(t, n2.process.member.View().Waiting, []string{"the mesh link between n2 and the leader, n1, is broken"}, wrong)
	wantSaid(t, n3.says(), []string{"n1: its mesh link to n2 is broken"}, wrong)

	n2.crash()
	w.runUntil(w.now+3*second, nil)
	wantSaid(t, n1.says()+n3.says(), []string{"start it"}, []string{"is running", "broken"})
}

// `found --without` a majority names the one step that is left, and that step leads to a cluster that serves.
func TestFoundingWithoutAMajorityNamesTheNextStep(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, restarts := range map[string]bool{"reload": false, "crash before and after the edit": true} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			w := formedWorld(t, 1, func(p *plan) { p.kinds, p.disaster, p.wait = nil, true, true })
			n1, gone := w.hosts[0], []string{"n2", "n3"}
			restart := func() {
				if restarts {
					n1.crash()
					n1.start()
				}
			}
			for _, h := range w.besides(n1) {
				h.crash()
				h.wipe()
			}
			w.runUntil(w.now+5*second, nil)
			step := []string{"delete the entries of n2 and n3 from the member list on n1, and reload"}
			risk, err := n1.process.member.PlanFound(gone)
			if err != nil {
				t.Fatal(err)
			}
			wantSaid(t, risk.NextStep, step, nil)
			n1.process.put(mailCall, func() { err = n1.process.member.Found(gone) })
			w.await(t, 5*second, "n1 founds a lineage", func() bool { return n1.process.member.Local().Epoch == 2 && w.leader() != nil })
			w.runUntil(w.now+second, nil)
			restart()
			w.runUntil(w.now+40*second, nil)
			wantSaid(t, n1.process.member.View().Waiting, step, nil)
			wantSaid(t, n1.says(), nil, []string{"start n2", "start it and", "run `holdfast found"})

			n1.edit([]string{"n1"}, nil)
			restart()
			w.await(t, 5*second, "n1 serves", n1.process.member.Serving)
		})
	}
}

// Two members leave, and keep their old files. Each may hear of its removal from the other.
func TestRemovedMembersSaySo(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	w := formedWorld(t, 1, func(p *plan) { p.kinds, p.hosts = nil, 5 })
	removed, staying := w.hosts[:2], w.hosts[2:]
	edit := func(list, leaving []string) {
		for _, h := range staying {
			h.edit(list, leaving)
		}
	}
	edit([]string{"n3", "n4", "n5"}, []string{"n1", "n2"})
	w.runUntil(w.now+15*second, nil)
	for _, h := range removed {
		view := h.process.member.View()
		wantSaid(t, view.Waiting+view.ListChange, []string{"this node is not a member of the cluster: it was removed"}, []string{"yet", "changing them"})
		if !h.process.member.WasRemoved() {
			t.Errorf("%s does not count as removed", h.name)
		}
	}
	edit([]string{"n1", "n2", "n3", "n4", "n5"}, nil)
	w.await(t, 15*second, "they are members again", w.whole)
}
