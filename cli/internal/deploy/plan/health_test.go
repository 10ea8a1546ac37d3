package plan

import (
	"reflect"
	"strings"
	"testing"

	"holdfast/internal/health"
	"holdfast/node"
)

// healthy returns the services of a cluster that the first member leads.
func healthy(names ...string) Services {
	services := Services{}
	for _, name := range names {
		status := &Status{Name: name, Cluster: "edge", Role: "follower", Serving: true, Reloads: new(uint64)}
		for _, member := range names {
			status.Members = append(status.Members, MemberStatus{Name: member, State: "voter", Address: member + ":7422", Connected: true, Votes: true, Lag: new(uint64)})
		}
		services[name] = Service{Running: true, Status: status}
	}
	services[names[0]].Status.Role = "leader"
	return services
}

// seen changes how all nodes see one member.
func (s Services) seen(name string, change func(*MemberStatus)) {
	for _, service := range s {
		if service.Status == nil {
			continue
		}
		for i := range service.Status.Members {
			if service.Status.Members[i].Name == name {
				change(&service.Status.Members[i])
			}
		}
	}
}

func (s Services) kill(name string) {
	delete(s, name)
	s.seen(name, func(m *MemberStatus) { m.Connected = false })
}

func TestARestartNeedsAMajorityOfTheRest(t *testing.T) {
	for _, c := range []struct {
		name, members, due string
		change             func(Services)
		next, reason       string
		lasting            bool
	}{
		{name: "the leader comes last", members: "a b c", due: "a b c", next: "b"},
		{name: "the leader alone", members: "a b c", due: "a", next: "a"},
		{name: "a dead machine", members: "a b c", due: "a b", change: func(s Services) { s.kill("c") }, reason: "c is not connected", lasting: true},
		{name: "one of five is dead", members: "a b c d e", due: "b", change: func(s Services) { s.kill("c") }, next: "b"},
		{name: "two of five are dead", members: "a b c d e", due: "b", change: func(s Services) { s.kill("c"); s.kill("d") }, reason: "d is not connected", lasting: true},
		{name: "one of four is dead", members: "a b c d", due: "b", change: func(s Services) { s.kill("c") }, reason: "c is not connected", lasting: true},
		{name: "only ssh fails", members: "a b c", due: "b", change: func(s Services) { delete(s, "c") }, next: "b"},
		{name: "a member has stopped, unnoticed", members: "a b c", due: "b", change: func(s Services) { s["c"] = Service{} }, reason: "c does not serve"},
		{name: "a member joins", members: "a b c", due: "b", reason: "c is receiving a snapshot",
			change: func(s Services) { s.seen("c", func(m *MemberStatus) { m.Votes, m.State = false, "joining" }) }},
		{name: "a voter has an alarm", members: "a b c", due: "b", next: "b",
			change: func(s Services) { s.seen("c", func(m *MemberStatus) { m.State, m.Reason = "alarmed", "why" }) }},
		{name: "a member lags", members: "a b c", due: "b", reason: "c has not caught up",
			change: func(s Services) { s.seen("c", func(m *MemberStatus) { *m.Lag = health.CaughtUpLag + 1 }) }},
		{name: "the lagging member itself", members: "a b c", due: "b c", next: "c",
			change: func(s Services) { s.seen("c", func(m *MemberStatus) { *m.Lag = health.CaughtUpLag + 1 }) }},
		{name: "a disk hangs", members: "a b c", due: "b", reason: "no status received",
			change: func(s Services) {
				s.seen("c", func(m *MemberStatus) { m.Reason = "connected, but no status received" })
			}},
		{name: "the rest reach only this member", members: "a b c", due: "a", reason: "is not connected",
			change: func(s Services) {
				s["b"].Status.Members[2].Connected, s["c"].Status.Members[1].Connected = false, false
			}},
		{name: "the rest have no route", members: "a b c", due: "a", reason: "has no route",
			change: func(s Services) { s["b"].Status.Members[2].Unrouted, s["c"].Status.Members[1].Unrouted = "x", "x" }},
		{name: "the full member comes first", members: "a b c", due: "b c", next: "c", change: func(s Services) { s["c"].Status.Shortage = "full" }},
		{name: "all are full", members: "a b c", due: "b", next: "b",
			change: func(s Services) {
				s["a"].Status.Shortage, s["b"].Status.Shortage, s["c"].Status.Shortage = "full", "full", "full"
			}},
		{name: "an election", members: "a b c", due: "a b c", reason: "no other member is known to serve",
			change: func(s Services) {
				s["a"].Status.Serving, s["b"].Status.Serving, s["c"].Status.Serving = false, false, false
			}},
		{name: "no monitor responds", members: "a b c", due: "a b c", reason: "no other member is known to serve",
			change: func(s Services) {
				s["a"], s["b"], s["c"] = Service{Running: true}, Service{Running: true}, Service{Running: true}
			}},
		{name: "a blank member", members: "a b c", due: "b", next: "b", change: func(s Services) { s.kill("c"); s["b"].Status.Role = "blank" }},
		{name: "a single node", members: "a", due: "a", next: "a"},
		{name: "two members", members: "a b", due: "a b", next: "b"},
		{name: "one of two is dead", members: "a b", due: "a", change: func(s Services) { s.kill("b") }, reason: "no other member", lasting: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			services := healthy(strings.Fields(c.members)...)
			if c.change != nil {
				c.change(services)
			}
			next, obstacle := NextRestart(strings.Fields(c.due), services)
			if next != c.next || (obstacle == nil) != (c.next != "") {
				t.Fatalf("next %q with the obstacle %+v, want %q", next, obstacle, c.next)
			}
			if obstacle != nil && (!strings.Contains(obstacle.Reason, c.reason) || obstacle.Lasting != c.lasting) {
				t.Errorf("obstacle %+v, want %q and lasting %v", obstacle, c.reason, c.lasting)
			}
		})
	}
}

func TestASiteIsHealthyOnlyWhenEveryChangeIsComplete(t *testing.T) {
	names := []string{"a", "b", "c"}
	if reason := Unhealthy(names, healthy(names...)); reason != "" {
		t.Errorf("a healthy site: %s", reason)
	}
	for want, change := range map[string]func(Services){
		"b does not run":          func(s Services) { s["b"] = Service{} },
		"b does not respond":      func(s Services) { s["b"] = Service{Running: true} },
		"b does not serve: why":   func(s Services) { s["b"].Status.Serving, s["b"].Status.Waiting = false, "why" },
		"c does not vote yet":     func(s Services) { s.seen("c", func(m *MemberStatus) { m.Votes = false }) },
		"change of the secret: c": func(s Services) { s["a"].Status.SecretRotation = "c" },
		"change of members":       func(s Services) { s["c"].Status.Members = append(s["c"].Status.Members, MemberStatus{Name: "old"}) },
	} {
		services := healthy(names...)
		change(services)
		if reason := Unhealthy(names, services); !strings.Contains(reason, want) {
			t.Errorf("got %q, want %q", reason, want)
		}
	}
}

func TestTheNodeReportsEveryFieldOfStatus(t *testing.T) {
	for ours, theirs := range map[reflect.Type]reflect.Type{
		reflect.TypeFor[Status]():       reflect.TypeFor[node.Status](),
		reflect.TypeFor[MemberStatus](): reflect.TypeFor[node.MemberStatus](),
	} {
		reported := map[string]bool{}
		for field := range theirs.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			reported[name] = true
		}
		for field := range ours.Fields() {
			if !reported[field.Tag.Get("json")] {
				t.Errorf("%v has no JSON field for %s", theirs, field.Name)
			}
		}
	}
}
