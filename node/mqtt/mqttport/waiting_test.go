package mqttport

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"holdfast/node/mqtt/broker/device"
	"holdfast/node/nats/clientguard"
)

func liveBytes() int {
	runtime.GC() // pools empty themselves over two collections
	runtime.GC()
	return int(clientguard.MeasureHeap().LiveBytes)
}

// Each device sends some packets, and stalls at a random byte of the next one. The broker releases everything.
func TestAWaitingDeviceHoldsOnlyItsHalfPacket(t *testing.T) {
	const devices = 100
	const slackBytes = 3 << 10 // for each device; the allocator rounds sizes up
	c := newCertificate(t)
	for name, test := range map[string]struct {
		hasTLS, isPoolFull bool
		packetBytes        int
	}{
		"plain":              {packetBytes: 16_000},
		"TLS":                {hasTLS: true, packetBytes: 16_000},
		"behind a full pool": {isPoolFull: true, packetBytes: 100_000},
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(1, 1))
			s := startSite(t, c.port("")+"allow_non_tls: true", func(p *Port) { p.received.spareBytes = nil })
			if test.isPoolFull {
				s.port.received.add(s.port.received.sizeBytes)
				s.port.reserved.of(test.packetBytes).add(maxPoolBytes)
			}
			var peers [devices]*peer
			var links [devices]*link
			for i := range peers {
				if peers[i] = s.dial(); test.hasTLS {
					peers[i].secure(c.client)
				}
				peers[i], links[i] = s.join(peers[i])
			}
			allowed := liveBytes() + devices*slackBytes
			for i, p := range peers {
				var whole []byte
				count := random.IntN(4)
				for range count {
					whole = append(whole, publishOf(random.IntN(16_000))...)
				}
				half := publishOf(test.packetBytes)[:random.IntN(test.packetBytes)]
				must(p.Write(slices.Concat(whole, half)))
				for range count {
					in := s.next(device.Received)
					in.Link.Release(in.Cost)
				}
				eventually(t, "the link has read all that it may", func() bool { return !hasBytes(links[i].conn) || links[i].uploadedBytes.Load() > 0 })
				allowed += min(len(half), stepBytes)
			}
			eventually(t, "the links hold no more than their half packets", func() bool { return liveBytes() <= allowed })
		})
	}
}

// For a new release, read in package tls whether the fields of tlsBuffers keep their meaning, and whether only a read uses them.
func TestPackageTLSIsAsReviewed(t *testing.T) {
	const reviewed = "go1.27"
	if !hasRawInput || !hasInput || !hasHand || !strings.HasPrefix(runtime.Version(), reviewed) {
		t.Fatalf("tlsbuffers.go is made for %s; compare it with the tls.Conn of %s", reviewed, runtime.Version())
	}
}

func TestOnlyAGrowingFleetMakesAWave(t *testing.T) {
	var w wave
	move := func(from, to int) (rises bool) {
		for links := from; links != to; {
			links += max(min(to-links, 1), -1)
			rises = w.follow(links) || rises
		}
		return rises
	}
	if move(0, 2000); move(2000, 1990) || move(1990, 2000) || !w.end(2000) {
		t.Error("devices that come and go keep a wave from ending")
	}
	if move(2000, 1900); !move(1900, 2100) || w.end(2100) {
		t.Error("a tenth more devices make a wave")
	}
	if move(2100, 0); !move(0, 2100) || !w.end(2100) {
		t.Error("a fleet that returns makes no wave")
	}
}

func TestAReloadReportsTheLinksThatAreNoLongerLight(t *testing.T) {
	users := func(rights string) string {
		return plainPort + webSocketPort + `authorization { users = [{user: pump, password: secret` + rights + `}] }`
	}
	s := startSite(t, users(""))
	_, plain := s.connect("pump")
	browser := s.dialWebSocket(nil)
	browser.clientID = "browser"
	if plain.MemoryBytes() != unrestrictedBytes || s.logIn(browser, "pump").MemoryBytes() <= unrestrictedBytes {
		t.Fatal("only the plain connection is light")
	}
	s.reload(users(`, permissions: {publish: "a"}`))
	if _, isReported := s.restricted.Load(plain); !isReported || plain.MemoryBytes() <= unrestrictedBytes {
		t.Error("a connection with rights is still light")
	}
}
