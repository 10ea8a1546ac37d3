package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/internal/health"
)

// Services has the state of each reachable machine at about the same moment, by member.
type Services map[string]Service

// smallestRedundant is the size from which a cluster serves without one member.
const smallestRedundant = 3

// Obstacle says why no member may restart now.
type Obstacle struct {
	Reason string
	// Lasting is true if waiting does not help, because too many machines are unreachable.
	Lasting bool
}

func (o *Obstacle) isLasting() bool { return o != nil && o.Lasting }

func (o *Obstacle) Error() string { return o.Reason }

// NextRestart returns the one of the due members that may restart now. The leader comes last, so that it hands over
// only once.
func NextRestart(due []string, services Services) (name string, obstacle *Obstacle) {
	var followers, leaders []string
	for _, name := range due {
		if services[name].Leads() {
			leaders = append(leaders, name)
		} else {
			followers = append(followers, name)
		}
	}
	for _, name := range append(followers, leaders...) {
		found := services.obstacleTo(name)
		if found == nil {
			return name, nil
		}
		if obstacle == nil || obstacle.Lasting {
			obstacle = found
		}
	}
	return "", obstacle
}

// NextRestartBack is NextRestart for a change that is taken back. A node that does not serve need not wait, because
// the change may be the reason why the others do not serve either.
func NextRestartBack(due []string, services Services) (name string, obstacle *Obstacle) {
	i := slices.IndexFunc(due, func(name string) bool { return services[name].Status == nil })
	if i < 0 {
		i = slices.IndexFunc(due, func(name string) bool { return !services[name].Serves() })
	}
	if i >= 0 {
		return due[i], nil
	}
	return NextRestart(due, services)
}

// obstacleTo returns nil if the rest keeps a majority without a member. One of the rest must vouch for that majority,
// because members that reach only the restarting one cannot work together.
func (s Services) obstacleTo(name string) *Obstacle {
	own := s[name]
	holdsNoVote := !own.Running || (own.Status != nil && own.Status.Role == "blank")
	alone := own.Status != nil && len(own.Status.Members) == 1
	if holdsNoVote || alone {
		return nil
	}
	obstacle := &Obstacle{Reason: name + " cannot restart, because no other member is known to serve", Lasting: len(s) == 1}
	if len(s) > 1 && own.Serves() && s.obstacleSeenBy(own.Status, name).isLasting() { // a start of the others would not help
		obstacle = s.obstacleSeenBy(own.Status, name)
	}
	for _, other := range slices.Sorted(maps.Keys(s)) {
		if other == name || !s[other].Serves() {
			continue
		}
		if obstacle = s.obstacleSeenBy(s[other].Status, name); obstacle == nil {
			return nil
		}
	}
	return obstacle
}

func (s Services) obstacleSeenBy(witness *Status, name string) *Obstacle {
	size := len(witness.Members)
	needed := size/2 + 1
	if size < smallestRedundant {
		needed = size - 1
	}
	// If the restarting member reports a lack of space too, publishes fail already, and the restart may end that.
	alsoFull := s[name].Status != nil && s[name].Status.Shortage != ""
	var fit, lost int
	var problems []string
	for _, m := range witness.Members {
		if m.Name == name {
			continue
		}
		own, reachable := s[m.Name]
		problem := problemOf(m)
		switch {
		case problem != "":
		case reachable && !own.Serves():
			problem = "does not serve"
		case reachable && own.Status.Shortage != "" && !alsoFull:
			problem = "has no free space"
		default:
			fit++
			continue
		}
		problems = append(problems, m.Name+" "+problem)
		if !reachable && !m.Connected {
			lost++
		}
	}
	if fit >= needed {
		return nil
	}
	return &Obstacle{
		Reason:  fmt.Sprintf("%s cannot restart, because the rest would have no majority: %s", name, strings.Join(problems, "; ")),
		Lasting: size-1-lost < needed,
	}
}

// problemOf returns "" for a member that helps to acknowledge messages. A voter helps despite an alarm or a failing disk,
// and a deployment may be their remedy. So the rules of health do not get these facts.
func problemOf(m MemberStatus) string {
	facts := health.Member{State: m.State, Connected: m.Connected, LacksVote: !m.Votes, Unrouted: m.Unrouted, Reason: m.Reason}
	if m.Votes && m.State != "voter" {
		facts.State, facts.Reason = "voter", ""
	}
	trouble := facts.Trouble()
	if trouble == "" && (m.Lag == nil || *m.Lag > health.CaughtUpLag) {
		return "has not caught up"
	}
	return trouble
}

// Starting names the first of the members whose node does not respond yet, or returns "".
func Starting(names []string, services Services) string {
	if i := slices.IndexFunc(names, func(name string) bool { return services[name].Status == nil }); i >= 0 {
		return names[i] + " is starting"
	}
	return ""
}

// NotServing returns why the first of the named members that does not serve does not, or "".
func NotServing(names []string, services Services) string {
	for _, name := range names {
		switch s := services[name]; {
		case !s.Running:
			return name + " does not run"
		case s.Status == nil:
			return name + " does not respond"
		case !s.Status.Serving:
			return name + " does not serve: " + cmp.Or(s.Status.Waiting, "it is starting")
		}
	}
	return ""
}

// Unhealthy returns "" if the named members serve, have one secret, and are the caught-up voters of their cluster.
// Otherwise it returns the first thing to wait for.
func Unhealthy(names []string, services Services) string {
	if reason := NotServing(names, services); reason != "" {
		return reason
	}
	for _, name := range names {
		status := services[name].Status
		var seen []string
		for _, m := range status.Members {
			seen = append(seen, m.Name)
			if problem := problemOf(m); problem != "" && slices.Contains(names, m.Name) {
				return fmt.Sprintf("%s reports that %s %s", name, m.Name, problem)
			}
		}
		slices.Sort(seen)
		if !slices.Equal(seen, slices.Sorted(slices.Values(names))) {
			return fmt.Sprintf("%s has not completed the change of members: %s", name, cmp.Or(status.ListChange, "it knows "+strings.Join(seen, ", ")))
		}
		if status.SecretRotation != "" {
			return fmt.Sprintf("%s has not completed the change of the secret: %s", name, status.SecretRotation)
		}
	}
	return ""
}
