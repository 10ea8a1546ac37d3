package mqttport

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/serving/ratelimit"
)

// limitedSite has no rules yet.
func limitedSite(t *testing.T) (*site, *ratelimit.Limits) {
	limits := new(ratelimit.Limits)
	return startSite(t, plainPort, func(p *Port) { p.opts.RateLimits = limits }), limits
}

func limitAll(limits *ratelimit.Limits, perSecond int) {
	limits.Set([]ratelimit.Rule{{Client: "*", PerSecond: perSecond}}, nil)
}

func (s *site) connectAs(login packet.Login) (*peer, *link) {
	p := s.dial()
	p.version = login.Version
	p.send(&packet.Packet{Type: packet.Connect, Login: &login})
	return p, s.nextReleased().Link.(*link)
}

func (s *site) nextReleased() arrival {
	s.t.Helper()
	in := s.next(device.Received)
	in.Link.Release(in.Cost)
	return in
}

// passed sends messages and a ping, and returns the messages that reach the broker before that ping.
func (s *site) passed(p *peer, messages ...*packet.Packet) (inputs []arrival) {
	s.t.Helper()
	go p.send(append(messages, &packet.Packet{Type: packet.PingReq})...)
	for in := s.nextReleased(); in.Packet.Type != packet.PingReq; in = s.nextReleased() {
		inputs = append(inputs, in)
	}
	return inputs
}

func readings(count int, qos byte) (messages []*packet.Packet) {
	for range count {
		messages = append(messages, &packet.Packet{Type: packet.Publish, Topic: "level", QoS: qos, ID: uint16(qos)})
	}
	return messages
}

// mostWithin is the bound of a rate limit, without the savings of states. A slow machine only raises it.
func mostWithin(perSecond int, begin time.Time) int {
	return int(float64(perSecond) * (time.Since(begin).Seconds() + 10))
}

func TestALimitedDeviceLosesOnlyPlainReadingsAndKeepsItsRate(t *testing.T) {
	t.Parallel()
	const perSecond = 10
	topics := []string{"level", "flow", "pump/state", "spBv1.0/plant/NBIRTH/pump", "spBv1.0/plant/NDATA/pump", "_INBOX/a/b", "_REPLY/app/a"}
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 0))
			s, limits := limitedSite(t)
			p, l := s.connectAs(packet.Login{Version: packet.V5, ClientID: "pump", Will: &packet.Will{Topic: "pump/state"}})
			sentAliases, seenAliases := map[uint16]string{}, map[uint16]string{}
			var sent []packet.Packet // with their topics
			draw := func(count int) (messages []*packet.Packet) {
				for range count {
					m := packet.Packet{Type: packet.Publish, Topic: topics[random.IntN(len(topics))], Payload: []byte(strconv.Itoa(len(sent)))}
					m.Properties = &packet.Properties{TopicAlias: []uint16{0, 1, 2, 64}[random.IntN(4)]}
					switch random.IntN(20) {
					case 0:
						m.QoS, m.ID = byte(1+random.IntN(2)), 1
					case 1:
						m.Retain = true
					case 2:
						m.Properties.CorrelationData = []byte("response")
					case 3:
						m.Properties.CorrelationData, m.Properties.ResponseTopic = []byte("request"), "to/pump"
					case 4:
						m.Payload = fmt.Appendf(m.Payload, "%*s", 2*smallPacketBytes, "")
					}
					alias := m.Properties.TopicAlias
					usesAlias := sentAliases[alias] != "" && random.IntN(4) > 0
					if usesAlias {
						m.Topic = sentAliases[alias]
					} else if alias != 0 {
						sentAliases[alias] = m.Topic
					}
					sent = append(sent, m)
					if usesAlias {
						m.Topic = ""
					}
					messages = append(messages, &m)
				}
				return messages
			}
			inputs := s.passed(p, draw(20)...) // the first aliases are older than the limit
			begin := time.Now()
			limitAll(limits, perSecond)
			inputs = append(inputs, s.passed(p, draw(600)...)...)
			most := mostWithin(perSecond, begin)

			var charged, dropped int
			for number, m := range sent {
				for len(inputs) > 0 && inputs[0].IsExcess {
					seenAliases[inputs[0].Packet.Properties.TopicAlias], inputs = inputs[0].Packet.Topic, inputs[1:]
				}
				isResponse := m.Topic[0] == '_' || string(m.Properties.CorrelationData) == "response"
				isState := m.Retain || slices.Contains(topics[2:5], m.Topic)
				if len(inputs) == 0 || string(inputs[0].Packet.Payload) != string(m.Payload) {
					if dropped++; number < 20 || isResponse || m.QoS > 0 || isState {
						t.Fatalf("message %d on %s was dropped", number, m.Topic)
					}
					continue
				}
				topic := inputs[0].Packet.Topic
				if alias := m.Properties.TopicAlias; topic == "" {
					topic = seenAliases[alias]
				} else {
					seenAliases[alias] = topic
				}
				if inputs = inputs[1:]; topic != m.Topic {
					t.Fatalf("message %d on %s goes to %s", number, m.Topic, topic)
				}
				if number >= 20 && !isResponse && !isState {
					charged++
				}
			}
			if charged < 5*perSecond || charged > most {
				t.Errorf("%d messages have passed, want %d to %d", charged, 5*perSecond, most)
			}
			totals := limits.Totals()["mqtt"]
			want := device.RateLimit{PerSecond: perSecond, Slowed: totals.Slowed, Dropped: uint64(dropped)}
			if got := l.RateLimit(); got != want || totals.Dropped != want.Dropped || l.uploadedBytes.Load() != 0 {
				t.Errorf("the link has %+v and holds %d bytes, and the node has %+v; want %+v", got, l.uploadedBytes.Load(), totals, want)
			}
		})
	}
}

func TestAReconnectFindsTheSameBucketAndAnotherDeviceHasItsOwn(t *testing.T) {
	t.Parallel()
	s, limits := limitedSite(t)
	limitAll(limits, 5)
	for _, clientID := range []string{"pump", "", "valve"} {
		begin, passed := time.Now(), 0
		for i := range 5 {
			p, l := s.connectAs(packet.Login{Version: packet.V311, ClientID: clientID, CleanStart: true})
			if clientID == "" {
				l.AssignID(fmt.Sprint("auto-", i))
			}
			passed += len(s.passed(p, readings(20, 0)...))
			l.Close()
			if passed < 20 {
				t.Fatalf("the device %q has got %d of its first 20 messages through", clientID, passed)
			}
		}
		if most := mostWithin(5, begin); passed > most {
			t.Errorf("%d messages of %q have passed, want at most %d", passed, clientID, most)
		}
	}
}

func TestALimitMatchesAnAssignedClientIDAndNoBridge(t *testing.T) {
	t.Parallel()
	s, limits := limitedSite(t)
	limits.Set([]ratelimit.Rule{{Client: "auto-7", PerSecond: 5}}, nil)
	_, l := s.connectAs(packet.Login{Version: packet.V311, CleanStart: true})
	before := l.RateLimit().PerSecond
	l.AssignID("auto-7")
	if after := l.RateLimit().PerSecond; before != 0 || after != 5 {
		t.Errorf("the rate is %d without an ID, and %d with it", before, after)
	}
	p, _ := s.connectAs(packet.Login{Version: packet.V311, ClientID: "auto-7", Bridge: true})
	if got := len(s.passed(p, readings(100, 0)...)); got != 100 {
		t.Errorf("a bridge has got %d of 100 messages through", got)
	}
}

// The last message waits for a second, and only then do the 1.5 s of silence begin. A slow machine only makes the end later.
func TestTheWaitForALimitDoesNotCountAgainstTheKeepAlive(t *testing.T) {
	t.Parallel()
	s, limits := limitedSite(t)
	limitAll(limits, 1)
	p, l := s.connectAs(packet.Login{Version: packet.V311, ClientID: "pump", KeepAlive: 1})
	begin := time.Now()
	s.passed(p, readings(11, 1)...)
	s.expectEnd(packet.KeepAliveTimeout)
	if least := time.Duration(l.RateLimit().Slowed)*time.Second + l.keepAlive; time.Since(begin) < least {
		t.Errorf("the link has ended after %v, want at least %v", time.Since(begin), least)
	}
}

func TestAReloadOrACloseEndsTheWaitForALimit(t *testing.T) {
	t.Parallel()
	s, limits := limitedSite(t)
	p, l := s.connectAs(packet.Login{Version: packet.V311, ClientID: "pump"})
	slow := func() {
		limitAll(limits, 1)
		before := l.RateLimit().Slowed
		p.send(readings(1000, 1)...)
		eventually(t, "the device is slowed", func() bool { return l.RateLimit().Slowed > before })
	}
	slow()
	limits.Set(nil, nil)
	if got := len(s.passed(p)); got != 1000 {
		t.Fatalf("%d of 1000 messages have passed", got)
	}
	slow()
	l.Close()
	eventually(t, "the reader has ended", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.hasEnded
	})
}

// untilEnd returns the messages that reach the broker before their link ends.
func (s *site) untilEnd() (messages []packet.Packet) {
	s.t.Helper()
	for timeout := time.After(time.Minute); ; {
		select {
		case in := <-s.inputs:
			if in.Kind == device.Ended {
				return messages
			}
			in.Link.Release(in.Cost)
			if in.Packet.Type == packet.Publish && !in.IsExcess {
				messages = append(messages, in.Packet)
			}
		case <-timeout:
			s.t.Fatalf("the link has not ended, and %d messages have passed", len(messages))
		}
	}
}

func TestTheBacklogOfADeviceThatHasGoneLeavesOnlyTheLastStateOfEachTopic(t *testing.T) {
	t.Parallel()
	s, limits := limitedSite(t)
	limitAll(limits, 1)
	p, l := s.connectAs(packet.Login{Version: packet.V311, ClientID: "pump"})
	random, want := rand.New(rand.NewPCG(1, 0)), map[string]string{}
	backlog := readings(1000, 1) // they would take a quarter of an hour
	for i, m := range backlog {
		m.Topic, m.Payload, m.Retain = fmt.Sprint("level/", random.IntN(3)), []byte(strconv.Itoa(i)), random.IntN(2) == 0
		if m.Retain {
			want[m.Topic] = string(m.Payload)
		}
	}
	p.send(backlog...)
	p.Close()
	passed, got := s.untilEnd(), map[string]string{}
	for _, m := range passed {
		if m.Retain {
			got[m.Topic] = string(m.Payload)
		}
	}
	if dropped := int(l.RateLimit().Dropped); !maps.Equal(got, want) || len(passed) > 100 || len(passed)+dropped != len(backlog) {
		t.Errorf("%d messages have passed, and %d were dropped; the state is %v, want %v", len(passed), dropped, got, want)
	}
}

func TestADeviceWithAWillEndsEvenIfItsCloseIsBehindFullBuffers(t *testing.T) {
	t.Parallel()
	s, limits := limitedSite(t)
	limitAll(limits, 1)
	p, _ := s.connectAs(packet.Login{Version: packet.V311, ClientID: "pump", Will: &packet.Will{Topic: "pump/state"}})
	p.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
	retained := bytes.Repeat([]byte{0x31, 4, 0, 1, 'a', 'x'}, 10_000)
	for err := error(nil); err == nil; {
		_, err = p.Write(retained)
	}
	p.Close()
	s.untilEnd()
}

func TestADeviceThatIsOwedAnAckGetsNoUnaskedPingResponse(t *testing.T) {
	t.Parallel()
	for _, ackedEvery := range []int{1, 50} {
		t.Run(fmt.Sprint("one message in ", ackedEvery), func(t *testing.T) {
			t.Parallel()
			s, limits := limitedSite(t)
			limitAll(limits, 2)
			p, l := s.connectAs(packet.Login{Version: packet.V311, ClientID: "pump", Will: &packet.Will{Topic: "pump/state"}})
			backlog := readings(1000, 1)
			for i, m := range backlog {
				if i%ackedEvery != 0 {
					m.QoS, m.ID, m.Retain = 0, 0, true
				}
			}
			p.send(backlog...)
			eventually(t, "the device has waited for two seconds", func() bool { return l.RateLimit().Slowed > 4 })
			l.Close()
			if got := p.rest(); len(got) > 0 {
				t.Errorf("the device has got %x", got)
			}
		})
	}
}

func TestADeviceThatRetainsAndHangsUpInALoopKeepsItsRateAndLosesNothing(t *testing.T) {
	t.Parallel()
	s, limits := limitedSite(t)
	limitAll(limits, 20)
	begin := time.Now()
	_, first := s.connectAs(packet.Login{Version: packet.V311, CleanStart: true})
	for client := first.rateClient(); client.TakeSaved() || client.Take() == 0; {
	}
	first.Close()
	for i := range 40 {
		p, _ := s.connectAs(packet.Login{Version: packet.V311, CleanStart: true})
		p.send(&packet.Packet{Type: packet.Publish, Topic: "level", Retain: true})
		p.Close()
		if passed := len(s.untilEnd()); passed != 1 || float64(i) > 20*time.Since(begin).Seconds() {
			t.Fatalf("connection %d has got %d messages through after %v", i, passed, time.Since(begin))
		}
	}
}
