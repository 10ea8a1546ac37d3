package streamstats

import (
	"cmp"
	"slices"
	"strings"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/node/machine"
	"holdfast/node/status/findings"
)

// This file finds the likely causes of full MQTT queues and of too many retained topics. Both come from samples, so
// their cost in RAM does not grow with the trouble. A message weighs as much as it takes of both limits, that of the
// messages and that of the bytes.

const (
	sampledSubjects = 1024
	// maxNamedBytes bounds the subject of a topic or a branch that a finding names.
	maxNamedBytes = 200
)

// causes has the results of the last sample of each account.
type causes map[string]accountCauses

type accountCauses struct {
	// busiest outlasts the backlog of a client that has returned, as the finding about its losses does.
	busiest map[findings.MQTTClient]findings.Share
	// branch is valid while the number of retained topics stays the same, as it does at the limit.
	branch findings.Share
	topics int
}

// findCauses completes the accounts.
func (s *Sampler) findCauses(accounts []*findings.MQTT) error {
	next := causes{}
	for _, a := range accounts {
		last, found := s.causes[a.Account], accountCauses{busiest: map[findings.MQTTClient]findings.Share{}}
		for _, client := range a.NamedQueues() {
			subjects, err := VisitOnce(s.loop, func(m *machine.Machine) []string { return sampleFullQueue(m, client) })
			if err != nil {
				return err
			}
			found.busiest[client] = cmp.Or(commonestTopic(subjects), last.busiest[client])
		}
		if slices.ContainsFunc(a.Losses, func(l findings.MQTTLoss) bool { return l.Kind == mqttlog.RetainedLimit }) && a.IsNearRetainedLimit {
			found.branch, found.topics = last.branch, a.RetainedTopics
		}
		if found.topics > 0 && found.topics != last.topics {
			subjects, err := sampleRetained(s.loop, a)
			if err != nil {
				return err
			}
			found.branch = largestBranch(subjects)
		}
		a.BusiestTopics, a.LargestBranch = found.busiest, found.branch
		next[a.Account] = found
	}
	s.causes = next
	return nil
}

// sampleFullQueue returns nothing for a short queue, whose messages have pushed no others out.
func sampleFullQueue(m *machine.Machine, client findings.MQTTClient) []string {
	for _, r := range RegistriesOf(m, client.Account) {
		weigh := func(subjects []string, sizes []uint32) []string {
			var bytes uint64
			for _, size := range sizes {
				bytes += uint64(size)
			}
			sample := newWeightedSample(uint64(len(subjects)), bytes, r.Limits.SessionMessages, r.Limits.BytesOfOneQueue())
			for i, subject := range subjects {
				sample.add([]byte(subject), sizes[i])
			}
			return sample.subjects
		}
		if s := r.Session(client.Client); s != nil && s.IsHalfFull() {
			return weigh(s.SampleSubjects(sampledSubjects))
		}
		shared, err := natsmap.ParseFilter(client.Shared)
		if err != nil {
			return nil
		}
		for g := range r.EachGroup() {
			if g.Name == shared.Group && g.Pattern == shared.Pattern && g.IsHalfFull() {
				return weigh(g.SampleSubjects(sampledSubjects))
			}
		}
	}
	return nil
}

func sampleRetained(loop Loop, a *findings.MQTT) ([]string, error) {
	var sample *weightedSample
	err := VisitRetained(loop, a.Account, func(r *machine.MQTTRegistry, retained *machine.Stream, subject []byte) bool {
		if sample == nil {
			topics, bytes := retained.Size()
			maxTopics, maxBytes := mqttlog.MaxRetained(r.Limits)
			sample = newWeightedSample(topics, bytes, maxTopics, maxBytes)
		}
		stored, _ := retained.Message(r.RetainedOf(string(subject)))
		sample.add(subject, stored.Size)
		return true
	})
	if err != nil || sample == nil {
		return nil, err
	}
	return sample.subjects, nil
}

// weightedSample keeps a subject for each step of weight, so a large message may occur in it many times.
type weightedSample struct {
	subjects     []string
	emptyWeight  uint64 // of a message without bytes
	step, unused uint64
}

// newWeightedSample takes the totals of all messages that will be added, and their limits.
func newWeightedSample(messages, bytes, maxMessages, maxBytes uint64) *weightedSample {
	emptyWeight := maxBytes/max(maxMessages, 1) + 1
	step := (messages*emptyWeight + bytes) / min(max(messages, 1), sampledSubjects)
	return &weightedSample{emptyWeight: emptyWeight, step: max(step, 1)}
}

func (w *weightedSample) add(subject []byte, size uint32) {
	for w.unused += w.emptyWeight + uint64(size); w.unused >= w.step; w.unused -= w.step {
		w.subjects = append(w.subjects, string(subject))
	}
}

// commonest returns the name that occurs most often, or the count 0 if none occurs twice.
func commonest(names []string) (name string, count int) {
	counts := map[string]int{}
	for _, n := range names {
		counts[n]++
	}
	for n, c := range counts {
		if c > 1 && len(n) <= maxNamedBytes && cmp.Or(count-c, cmp.Compare(n, name)) < 0 {
			name, count = n, c
		}
	}
	return name, count
}

func shareOf(pattern string, count, total int) findings.Share {
	if count == 0 {
		return findings.Share{}
	}
	return findings.Share{Filter: natsmap.Filter{Pattern: pattern}.String(), Percent: max(100*count/total, 1)}
}

func commonestTopic(subjects []string) findings.Share {
	subject, count := commonest(subjects)
	return shareOf(subject, count, len(subjects))
}

// largestBranch begins at the largest first level. It descends while one of the next levels has most of the branch's weight,
// so that the filter covers few topics of other devices. The levels behind the one that varies narrow it further.
func largestBranch(subjects []string) findings.Share {
	branch, count := commonest(nextLevels(subjects, ""))
	for count > 0 {
		deeper, part := commonest(nextLevels(subjects, branch))
		if 2*part <= count {
			break
		}
		branch, count = deeper, part
	}
	if pattern, part := commonest(withWildLevel(subjects, branch)); count > 0 && 2*part > count {
		return shareOf(pattern, part, len(subjects))
	}
	return shareOf(branch+">", count, len(subjects))
}

// withWildLevel puts a wildcard in place of the level below a branch, for the subjects that go on behind that level.
func withWildLevel(subjects []string, branch string) (patterns []string) {
	for _, subject := range subjects {
		rest, isBelow := strings.CutPrefix(subject, branch)
		if _, tail, goesOn := strings.Cut(rest, "."); isBelow && goesOn {
			patterns = append(patterns, branch+"*."+tail)
		}
	}
	return patterns
}

// nextLevels cuts the subjects below a branch behind their next dot. A branch is "", or ends with a dot.
func nextLevels(subjects []string, branch string) (longer []string) {
	for _, subject := range subjects {
		rest, isBelow := strings.CutPrefix(subject, branch)
		if level, _, goesOn := strings.Cut(rest, "."); isBelow && goesOn {
			longer = append(longer, subject[:len(branch)+len(level)+1])
		}
	}
	return longer
}
