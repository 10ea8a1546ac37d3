package mqttport

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/nats/clientguard"
)

// slowLineBytes is what 64 kbit/s carry in a second.
const slowLineBytes = 8000

// emptyHeap gives the pools of fullHeap, and 26 MiB of spare memory.
func emptyHeap() clientguard.Heap { return clientguard.Heap{LimitBytes: fullHeap().LimitBytes} }

// pipedPort has real links on pipes, so that it runs on a fake clock.
type pipedPort struct {
	*Port
	inputs sync.Map // of chan device.Input, by link
}

type anyLogin struct{ record }

func (anyLogin) Limits() (int, int)        { return 0, 0 }
func (anyLogin) Count(int, int, time.Time) {}
func (anyLogin) NoteActivity(time.Time)    {}
func (anyLogin) IsDropped() bool           { return false }
func (anyLogin) LogOut()                   {}

func newPipedPort(heap func() clientguard.Heap) *pipedPort {
	p := &pipedPort{}
	p.Port = New(Options{Serve: func() {}, Wake: func() {}, Inputs: func(_ string, inputs []device.Input) {
		for _, in := range inputs {
			mailbox, _ := p.inputs.Load(in.Link)
			mailbox.(chan device.Input) <- in
		}
	}})
	p.sizePools(heap)
	return p
}

type pipedDevice struct {
	net.Conn
	link   *link
	inputs chan device.Input
}

func (p *pipedPort) connect(t *testing.T, id string) pipedDevice {
	near, far := net.Pipe()
	return p.connectOver(t, id, near, far)
}

func (p *pipedPort) connectOver(t *testing.T, id string, near, far net.Conn) pipedDevice {
	d := pipedDevice{Conn: far, link: newLink(p.Port, near, false), inputs: make(chan device.Input, 4)}
	d.link.record, d.link.version, d.link.clientID = anyLogin{}, packet.V311, id
	d.link.login.Store(&device.Login{MaxPacketBytes: 1 << 20})
	p.inputs.Store(d.link, d.inputs)
	p.add(d.link)
	go d.link.read()
	t.Cleanup(d.leave)
	return d
}

func (d pipedDevice) leave() {
	d.link.Close()
	_ = d.Close()
}

// sender writes the start of a packet at once, and the rest at a rate.
type sender struct {
	raw                        []byte
	burstBytes, bytesPerSecond int
}

func (s sender) send(d pipedDevice) {
	_, err := d.Write(s.raw[:s.burstBytes])
	for rest := s.raw[s.burstBytes:]; err == nil && len(rest) > 0 && s.bytesPerSecond > 0; {
		select {
		case <-time.After(time.Second):
		case <-d.link.interrupted:
			return
		}
		var count int
		count, err = d.Write(rest[:min(len(rest), s.bytesPerSecond)])
		rest = rest[count:]
	}
}

// timeUpload returns how long a device at full speed takes for a large packet.
func (p *pipedPort) timeUpload(t *testing.T) time.Duration {
	d, began := p.connect(t, "fast"), time.Now()
	defer d.leave()
	go d.Write(publishOf(largeBytes))
	select {
	case in := <-d.inputs:
		if in.Kind != device.Received {
			t.Errorf("the fast device has ended: %s", in.Why.Text)
		}
	case <-time.After(10 * time.Minute):
	}
	return time.Since(began)
}

func (p *pipedPort) incomingBytes() (sum int) {
	for _, pool := range []*pool{&p.received, &p.reserved[0], &p.reserved[1], &p.passed[0], &p.passed[1]} {
		used, _ := pool.state()
		sum += used
	}
	return sum
}

// The rule: whatever the others do, each device with 64 kbit/s or more gets its packet through, within bounded time and memory.
func TestHonestUploadsCompleteBesideStalledOnes(t *testing.T) {
	packets := [][]byte{randomPublish(1, "t", 100_000), randomPublish(2, "t", 500_000), randomPublish(3, "t", largeBytes)}
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runUploads(t, rand.New(rand.NewPCG(seed, 0)), packets) })
		})
	}
}

func runUploads(t *testing.T, random *rand.Rand, packets [][]byte) {
	const devices = 120
	// Each of the four pools of whole packets may exceed its size by one, and each link by a step and a read.
	const mostBytes = (8+4+8)<<20 + 4*largeBytes + devices*(stepBytes+readBufferBytes)
	p := newPipedPort(fullHeap)
	var honest sync.WaitGroup
	var all []pipedDevice
	for i := range devices {
		raw := packets[random.IntN(len(packets))]
		s := sender{raw: raw, burstBytes: len(raw) / 10 * random.IntN(10)}
		s.bytesPerSecond = []int{0, 1, 500, slowLineBytes, len(raw)}[random.IntN(5)]
		d := p.connect(t, fmt.Sprint(i))
		all = append(all, d)
		time.AfterFunc(time.Duration(random.IntN(30_000))*time.Millisecond, func() { s.send(d) })
		commitTime := time.Duration(random.IntN(3000)) * time.Millisecond
		if s.bytesPerSecond < slowLineBytes {
			go func() {
				select {
				case <-d.inputs:
					d.leave()
				case <-d.link.interrupted:
				}
			}()
			continue
		}
		honest.Go(func() {
			// At worst, all packets pass through the reserve of 3 MiB at 64 kbit/s, which takes less than an hour.
			select {
			case in := <-d.inputs:
				if in.Cost != len(raw) || !bytes.HasSuffix(raw, in.Packet.Payload) {
					t.Errorf("device %d with %d B/s has not got its packet through: %s", i, s.bytesPerSecond, in.Why.Text)
				}
				time.Sleep(commitTime)
				d.link.Release(in.Cost)
			case <-time.After(time.Hour):
				t.Errorf("device %d with %d B/s still waits", i, s.bytesPerSecond)
			}
		})
	}
	peakBytes := 0
	for range 120 {
		time.Sleep(time.Second)
		synctest.Wait()
		peakBytes = max(peakBytes, p.incomingBytes())
	}
	if peakBytes > mostBytes || peakBytes < p.received.sizeBytes {
		t.Errorf("the pools had %d bytes, want a full pool and at most %d", peakBytes, mostBytes)
	}
	honest.Wait()
	for _, d := range all {
		d.leave()
	}
	synctest.Wait()
	if left := p.incomingBytes(); left != 0 {
		t.Errorf("the pools keep %d bytes", left)
	}
}

func TestAFastUploadPassesSlowAndStalledOnes(t *testing.T) {
	raw := publishOf(largeBytes)
	silent, trickling, slow := sender{raw, 800_000, 0}, sender{raw, 800_000, 10}, sender{raw, 0, slowLineBytes}
	for name, c := range map[string]struct {
		heap    func() clientguard.Heap
		others  sender
		after   time.Duration
		longest time.Duration // if it is 0, nobody may be closed either
	}{
		"silent, with spare memory":    {emptyHeap, silent, time.Minute, 0},
		"trickling, with spare memory": {emptyHeap, trickling, time.Minute, 0},
		"slow":                         {fullHeap, slow, time.Minute, 0},
		"silent":                       {fullHeap, silent, time.Second, 45 * time.Second},
		"trickling":                    {fullHeap, trickling, time.Second, 45 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPipedPort(c.heap)
				var others []pipedDevice
				for range 30 {
					d := p.connect(t, "other")
					others = append(others, d)
					go c.others.send(d)
					synctest.Wait()
				}
				time.Sleep(c.after)
				took := p.timeUpload(t)
				hasClosed := slices.ContainsFunc(others, func(d pipedDevice) bool { return isDone(d.link.interrupted) })
				if took > c.longest || hasClosed != (c.longest > 0) {
					t.Errorf("the upload took %v; others were closed: %v", took, hasClosed)
				}
			})
		})
	}
}

func TestALastingWaitIsReportedUntilTheHoldersLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipedPort(fullHeap)
		p.connect(t, "idle")
		var cameras []pipedDevice
		for range 20 {
			d := p.connect(t, "camera")
			cameras = append(cameras, d)
			go sender{publishOf(largeBytes), 800_000, 0}.send(d)
		}
		synctest.Wait()
		if c := p.Congestion(); c.Incoming != 0 {
			t.Errorf("a burst is reported: %+v", c)
		}
		time.Sleep(lastingWait)
		if c := p.Congestion(); c.Incoming == 0 || !slices.Equal(slices.Compact(c.Holders), []string{"camera"}) {
			t.Errorf("the report is %+v", c)
		}
		for _, d := range cameras[5:] {
			d.leave()
		}
		time.Sleep(time.Second)
		if c := p.Congestion(); c.Incoming != 0 {
			t.Errorf("with fewer devices, the report is %+v", c)
		}
	})
}

func TestAStoredMessageWaitsOnlyForStoredOnesInAFullHeap(t *testing.T) {
	for name, c := range map[string]struct {
		heap             func() clientguard.Heap
		areStored, waits bool
	}{
		"live messages":   {heap: fullHeap},
		"spare memory":    {heap: emptyHeap, areStored: true},
		"stored messages": {heap: fullHeap, areStored: true, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPipedPort(c.heap)
				for seed := range byte(10) {
					deaf := p.connect(t, "deaf").link
					if !c.areStored || deaf.Admit(largeBytes) {
						deaf.Send(randomPublish(seed, "t", largeBytes))
					}
				}
				fast := p.connect(t, "fast")
				isAdmitted := fast.link.Admit(largeBytes)
				time.Sleep(lastingWait)
				if report := p.Congestion(); isAdmitted == c.waits || (report.Outgoing > 0) != c.waits {
					t.Errorf("admitted: %v; the report is %+v", isAdmitted, report)
				}
				time.Sleep(p.limits.writeWait)
				if !fast.link.Admit(largeBytes) {
					t.Error("the message still waits for devices that do not read")
				}
			})
		})
	}
}
