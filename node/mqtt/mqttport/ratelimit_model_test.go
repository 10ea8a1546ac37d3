package mqttport

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/serving/ratelimit"
)

// linkWithoutSocket suffices for link.limit.
func linkWithoutSocket(limits *ratelimit.Limits) *link {
	l := &link{port: &Port{opts: Options{RateLimits: limits}}, clientID: "gateway"}
	l.login.Store(&device.Login{})
	l.throttle.logIn(&packet.Login{Will: &packet.Will{Topic: "gateway/online"}})
	return l
}

// unusedRate is what a device has not sent of its rate, in thousandths of a message.
type unusedRate struct{ left, most int }

func unusedRateOf(messages int) unusedRate { return unusedRate{1000 * messages, 1000 * messages} }

func (u *unusedRate) gain(thousandths int) { u.left = min(u.left+thousandths, u.most) }

// The rule: a device that is below its rate on average loses nothing, and never waits. So its pings pass, it gets no probe, and it stays
// connected. It may be ahead by ten seconds, and with its states by 3,000 messages. The model's device sends bursts up to these bounds.
func TestADeviceBelowItsRateOnAverageNeitherWaitsNorLosesAMessage(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			rate := []int{1, 5, 10, 200, 1000}[seed%5]
			limits := new(ratelimit.Limits)
			limitAll(limits, rate)
			l, lastRetained := linkWithoutSocket(limits), ""
			all, others := unusedRateOf(max(3000, 10*rate)), unusedRateOf(10*rate)
			for step := range 200 {
				switch random.IntN(10) {
				case 0:
					l, lastRetained = linkWithoutSocket(limits), ""
				case 1:
					limitAll(limits, rate)
				case 2, 3, 4:
					ms := random.IntN(1 << random.IntN(22))
					time.Sleep(time.Duration(ms) * time.Millisecond)
					all.gain(ms * rate)
					others.gain(ms * rate)
				}
				kind := random.IntN(6)
				for range random.IntN(1 << random.IntN(13)) {
					p := [...]packet.Packet{
						{Topic: "level"},
						{Topic: "spBv1.0/plant/DDATA/gateway/pump", QoS: 1},
						{Topic: "spBv1.0/plant/DDATA/gateway/pump"},
						{Topic: "spBv1.0/plant/DDEATH/gateway/pump"},
						{Topic: "gateway/online"},
						{Topic: fmt.Sprint("setting/", random.IntN(10)), Retain: true},
					}[kind]
					maySave := kind >= 1 && p.Topic != lastRetained
					if all.left < 1000 || !maySave && others.left < 1000 {
						continue
					}
					all.left -= 1000
					if !maySave {
						others.left -= 1000
					}
					if p.Retain {
						lastRetained = p.Topic
					}
					if delay, isDropped := l.limit(&p, 0); delay > 0 || isDropped {
						t.Fatalf("seed %d, step %d: %s has the delay %v, and is dropped: %v", seed, step, p.Topic, delay, isDropped)
					}
				}
			}
		})
	}
}

func TestALoopOnOneRetainedTopicGetsNoSavings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 5
		alias := &packet.Properties{TopicAlias: 1}
		for name, c := range map[string]struct {
			next func(number int) packet.Packet
			want int
		}{
			"one topic":  {func(int) packet.Packet { return packet.Packet{Topic: "a"} }, 10 * rate},
			"its alias":  {func(int) packet.Packet { return packet.Packet{Properties: alias} }, 10 * rate},
			"two topics": {func(number int) packet.Packet { return packet.Packet{Topic: fmt.Sprint(number % 2)} }, 2999 + 10*rate},
		} {
			limits := new(ratelimit.Limits)
			limitAll(limits, rate)
			l := linkWithoutSocket(limits)
			l.limit(&packet.Packet{Topic: "a", Retain: true, Properties: alias}, 0)
			passed := 0
			for number := range 5000 {
				p := c.next(number)
				p.Retain = true
				if delay, _ := l.limit(&p, 0); delay == 0 {
					passed++
				}
			}
			if passed != c.want {
				t.Errorf("a loop on %s has got %d messages through at once, want %d", name, passed, c.want)
			}
		}
	})
}
