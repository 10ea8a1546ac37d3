package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/topictree"
	"holdfast/node/serving/frontend"
	"holdfast/test/servers/farbroker"
)

var clouds = map[string]farbroker.Limits{"AWS": farbroker.AWS, "Event Grid": farbroker.EventGrid}

// takeIn replaces the incoming filters. They are below site/ at the far side.
func (r *bridgeRig) takeIn(filters ...string) {
	r.settings.In = nil
	for _, filter := range filters {
		parsed, err := natsmap.ParseFilter("site/" + filter)
		expect(r.t, "the error", err, nil)
		r.settings.In = append(r.settings.In, mqttlog.Route{Pattern: parsed.Pattern, From: "site/", QoS: 1})
	}
	r.reload()
}

func (r *bridgeRig) refuseFilter(refused string, v farbroker.Verdict) {
	r.far.JudgeFilter = func(filter string) farbroker.Verdict {
		if filter == "site/"+refused {
			return v
		}
		return farbroker.Verdict{}
	}
}

func TestABridgeKeepsASecondBetweenTwoLogins(t *testing.T) {
	for name, limits := range clouds {
		t.Run(name, func(t *testing.T) {
			r := newBridgeRig(t)
			r.far.Limits = limits
			r.refuseLogins(farbroker.Verdict{HangsUp: true}, func(l *packet.Login) bool { return l.Will != nil })
			r.notifyLikeABlock("")
			r.publish("up/a=1")
			r.run(10 * time.Second)
			r.expectFar("up/a=1")

			for _, interrupt := range []func(){r.reload, r.far.HangUp, r.reload, r.reload} {
				logins := len(r.far.Logins)
				interrupt()
				for range time.Minute / frontend.TickInterval {
					if len(r.far.Logins) == logins {
						r.run(frontend.TickInterval)
					}
				}
				expect(t, "the logins", len(r.far.Logins), logins+1)
			}
			r.expectFar()
		})
	}
}

func TestABridgeSubscribesToManyFiltersWithinTheLimitsOfClouds(t *testing.T) {
	for name, limits := range clouds {
		for _, count := range []int{12, 100} {
			t.Run(fmt.Sprint(name, " ", count), func(t *testing.T) {
				r := newBridgeRig(t)
				r.far.Limits = limits
				var filtersAtState int
				r.far.Judge = func(p *packet.Packet) farbroker.Verdict {
					filtersAtState = len(r.far.Filters)
					return farbroker.Verdict{}
				}
				r.settings.StateTopic = "site/link"
				r.takeIn(numbered("down/%d/#", count)...)
				r.run(4 * time.Second)
				r.expectFar("link=1")
				expect(t, "the filters when the bridge calls itself up", filtersAtState, count)

				r.takeIn(numbered("other/%d", count)...)
				r.run(8 * time.Second)
				r.expectFar("link=1")
				expect(t, "the filters and the logins", [2]int{len(r.far.Filters), len(r.far.Logins)}, [2]int{count, 2})
			})
		}
	}
}

func TestABridgeFindsTheRefusedOneAmongManyFilters(t *testing.T) {
	for name, v := range map[string]farbroker.Verdict{
		"code": {Reason: packet.NotAuthorized}, "hang-up": {HangsUp: true}, "silence": {IsSilent: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newBridgeRig(t)
			r.far.Limits = farbroker.EventGrid
			r.settings.AckTimeout = 2 * time.Second
			r.refuseFilter("down/5", v)
			r.takeIn(numbered("down/%d", 12)...)
			r.publish("up/a=1")
			r.run(time.Minute)
			r.expectFar("up/a=1")
			expect(t, "the filters", len(r.far.Filters), 11)
			r.expectProblem(`cannot change its subscription to "site/down/5"`)
			r.far.JudgeFilter = nil
			r.run(2 * time.Minute)
			expect(t, "the filters", len(r.far.Filters), 12)
			r.expectProblem("")
		})
	}
}

// The rule: each message of the far side arrives once and in order, however the filters overlap. Equal messages follow each other.
func TestOverlappingFiltersOfABridgeBringAMessageOnce(t *testing.T) {
	nested := []string{"down/#", "down/+/#", "down/a/#", "down/a/+", "down/a/x"}
	crossing := append([]string{"down/+/x", "down/+/y", "+/a/x"}, nested...)
	for seed := range uint64(24) {
		r, random := newBridgeRig(t), rand.New(rand.NewPCG(seed, 0))
		r.far.SendsPerFilter = seed%4 != 0
		choices := slices.Clone(crossing)
		switch seed % 4 { // the far side has no subscription identifiers
		case 1:
			r.settings.Version, choices = packet.V311, slices.Clone(nested)
		case 2:
			r.far.Limits, choices = farbroker.AWS, slices.Clone(nested)
		}
		panel := r.connect("panel", nil).listen("down/#", 1)
		for range 4 {
			random.Shuffle(len(choices), func(i, j int) { choices[i], choices[j] = choices[j], choices[i] })
			r.takeIn(choices[:2+random.IntN(3)]...)
			r.run(4 * time.Second)
			var want, got []string
			for range 20 {
				topic, payload := []string{"down/a/x", "down/a/y"}[random.IntN(2)], fmt.Sprint(random.IntN(2))
				r.far.Publish(publishPacket("site/"+topic, payload, 1, nil))
				if slices.ContainsFunc(r.settings.In, func(in mqttlog.Route) bool { return admits(in, "site/"+topic) }) {
					want = append(want, topic+"="+payload)
				}
			}
			r.run(time.Second)
			for _, p := range panel.received {
				got = append(got, p.Topic+"="+string(p.Payload))
			}
			panel.received = nil
			expect(t, fmt.Sprint("the messages of seed ", seed, r.settings.In), fmt.Sprint(got), fmt.Sprint(want))
		}
	}
}

func admits(in mqttlog.Route, topic string) bool {
	return topictree.Matches(in.Pattern, strings.ReplaceAll(topic, "/", "."))
}

func TestACoveredFilterOfABridgeStandsInForARefusedOne(t *testing.T) {
	r := newBridgeRig(t)
	r.refuseFilter("down/#", farbroker.Verdict{Reason: packet.NotAuthorized})
	r.takeIn("down/a", "down/#")
	r.run(time.Second)
	expect(t, "the filters", fmt.Sprint(r.far.Filters), "[site/down/a]")
	r.far.JudgeFilter = nil
	r.run(5 * time.Second)
	expect(t, "the filters", fmt.Sprint(r.far.Filters), "[site/down/#]")
}

func TestAnEditOfOverlappingFiltersLeavesNoGap(t *testing.T) {
	r := newBridgeRig(t)
	r.takeIn("both/a")
	r.run(2 * time.Second)
	for _, filters := range [][]string{{"both/a", "both/#"}, {"both/a"}} {
		r.takeIn(filters...)
		r.publish(numbered("up/a=%d", 3000)...) // a two-way filter waits for the backlog
		for range 8 * time.Second / frontend.TickInterval {
			r.run(frontend.TickInterval)
			expect(t, "the far side has a filter", len(r.far.Filters) > 0, true)
		}
		expect(t, "the filters", fmt.Sprint(r.far.Filters), "[site/"+filters[len(filters)-1]+"]")
	}
}

// throttle lets the far side take a burst, and then some messages in each tick.
func (r *bridgeRig) throttle(burst, perTick int) {
	tokens, filledAt := burst, r.broker.ticks
	r.far.Judge = func(*packet.Packet) farbroker.Verdict {
		tokens = min(tokens+perTick*int(r.broker.ticks-filledAt), burst)
		filledAt = r.broker.ticks
		if tokens == 0 {
			return farbroker.Verdict{Reason: packet.QuotaExceeded}
		}
		tokens--
		return farbroker.Verdict{}
	}
}

func TestAFarSideThatThrottlesGetsEachTopicInOrder(t *testing.T) {
	for _, topics := range []int{1, 3, 40} {
		for _, isBucket := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d topics, token bucket %t", topics, isBucket), func(t *testing.T) {
				r := newBridgeRig(t)
				r.far.Limits = farbroker.EventGrid
				if isBucket {
					r.far.PerSecond = 0
					r.throttle(50, 1)
				}
				r.bytesPerTick = 200 // so the limit may end while messages are in flight
				const count = 2400
				for i := range count {
					r.publish(fmt.Sprintf("up/%d=%04d", i%topics, i))
				}
				r.run(2 * time.Second)
				early := len(r.far.Got) // these were in flight before the bridge knew of the limit
				r.expectProblem("max_messages_per_s")
				r.run(3 * time.Minute)
				expect(t, "the messages", len(r.far.Got), count)
				r.expectProblem("")
				last := map[string]string{}
				for _, p := range r.far.Got[early:] {
					if payload := string(p.Payload); payload < last[p.Topic] {
						t.Fatalf("%s has got %s after %s", p.Topic, payload, last[p.Topic])
					}
					last[p.Topic] = string(p.Payload)
				}
			})
		}
	}
}

func TestABridgeThatIsThrottledStillCatchesUpWithAFastTopic(t *testing.T) {
	r := newBridgeRig(t)
	r.far.InFlight = 100
	r.throttle(200, 4)
	r.publish(numbered("up/a=old%d", 1000)...)
	for i := range 30 * time.Second / (10 * frontend.TickInterval) { // more than one message in each round trip
		r.publish(numbered(fmt.Sprint("up/a=", int(i), "-%d"), 10)...)
		r.run(10 * frontend.TickInterval)
	}
	r.run(time.Second)
	expect(t, "the backlog and the dead letters", r.status().Backlog+uint64(r.status().DeadLetters), 0)
}

// The wider filter has brought the command already.
func TestNarrowingTheFiltersOfABridgeRepeatsNoRetainedCommand(t *testing.T) {
	for _, version := range []packet.Version{packet.V311, packet.V5} {
		for _, resubscribes := range []bool{false, true} {
			t.Run(fmt.Sprint(version, " ", resubscribes), func(t *testing.T) {
				r := newBridgeRig(t)
				r.far.Values = map[string]string{}
				r.settings.Version, r.settings.Resubscribes = version, resubscribes
				r.retainFar("down/open", "1")
				r.retainFar("other", "2")
				r.takeIn("down/#", "down/open")
				r.run(3 * time.Second)
				r.retain("down/open", "", 1)
				r.run(time.Second)
				panel := r.connect("panel", nil).listen("down/#", 1).listen("other", 1)

				r.takeIn("down/open", "other")
				r.run(5 * time.Second)
				r.retainFar("down/open", "3")
				r.run(time.Second)
				var got []string
				for _, p := range panel.received {
					got = append(got, p.Topic+"="+string(p.Payload))
				}
				expect(t, "the messages", fmt.Sprint(got), "[other=2 down/open=3]")
				expect(t, "the filters", len(r.far.Filters), 2)
			})
		}
	}
}
