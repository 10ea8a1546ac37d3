package mqttgateway

import (
	"cmp"
	"slices"
	"time"

	"holdfast/node/internal/serving/frontend"
)

// The server acknowledges the messages of a connection in order, and closes it at the first failure. So a reading behind a
// failed one is never acknowledged, although its stream may have stored it. Such a reading is stranded. Its device repeats it
// with the same packet ID and the flag DUP. The Gate then gives the repetition the fate of the stranded reading, and does
// not store it again. Only a reading that was never acknowledged is stranded, so each acknowledgement still uses up a
// stored message.

const (
	// strandedTicks is the least time for which a stranded reading waits for its repetition. maxStranded is the number
	// after which the older ones are forgotten.
	strandedTicks = uint64(time.Hour / frontend.TickInterval)
	maxStranded   = 1 << 16
	// heldUpTicks is how long a device counts as held up after its last refusal. It is short, because the device may
	// have gone on at another node or under another ID. maxHeldUp bounds their number.
	heldUpTicks = uint64(time.Minute / frontend.TickInterval)
	maxHeldUp   = 1024
)

// Device describes the MQTT client that has published a message. The message itself does not say so.
type Device struct {
	Client     string
	Connection uint64 // the server's number of the connection
	Packet     uint16
	Repeats    bool // the packet has the flag DUP
}

type client struct {
	account int
	id      string
}

type packet struct {
	client
	id uint16
}

// connection has the readings of one connection of a device.
type connection struct {
	client
	open   []sent // from the oldest undecided reading on
	failed bool
}

type sent struct {
	*reading
	packet uint16
}

// HeldUp is a device whose message a stream has refused.
type HeldUp struct {
	Account                int
	Stream, Client, Reason string
	For                    time.Duration // since the first refusal
}

type refusals struct {
	stream, reason string
	first, last    uint64 // ticks
}

// devices follows the connections whose readings have a known sender.
type devices struct {
	connections recent[uint64, *connection]
	stranded    recent[packet, *reading]
	heldUp      map[client]refusals
}

// original returns the stranded reading that r repeats, or nil. A refused reading must be tried again.
func (d *devices) original(r *reading, from Device) *reading {
	earlier := d.stranded.take(packet{client{r.account, from.Client}, from.Packet})
	if earlier == nil || !from.Repeats || earlier.content != r.content || earlier.failure != nil {
		return nil
	}
	return earlier
}

// follow appends an undecided reading, or one for a stream without acks, to its connection.
func (g *Gate) follow(r *reading, from Device) {
	d := &g.devices
	c := d.connections.take(from.Connection)
	if c == nil {
		c = &connection{client: client{r.account, from.Client}}
	}
	d.connections.put(from.Connection, c)
	if c.failed {
		d.strand(c, sent{r, from.Packet})
		return
	}
	c.open = append(c.open, sent{r, from.Packet})
	r.whenDecided(func() { g.settle(c, r) })
}

// settle follows the decision about a reading of a connection.
func (g *Gate) settle(c *connection, r *reading) {
	d := &g.devices
	if r.failure != nil {
		at := slices.IndexFunc(c.open, func(s sent) bool { return s.reading == r })
		if at < 0 { // an earlier failure has stranded it
			return
		}
		for _, behind := range c.open[at+1:] {
			d.strand(c, behind)
		}
		c.open, c.failed = c.open[:at], true
		d.noteRefusal(c.client, r, g.ticks)
	}
	for len(c.open) > 0 && c.open[0].decided {
		c.open[0] = sent{}
		c.open = c.open[1:]
		if !c.failed {
			delete(d.heldUp, c.client)
		}
	}
}

// strand remembers a reading with QoS 1. The server itself does not repeat one with QoS 2 after its release.
func (d *devices) strand(c *connection, s sent) {
	if s.qos != 1 {
		return
	}
	if len(d.stranded.young) >= maxStranded {
		d.stranded.age()
	}
	d.stranded.put(packet{c.client, s.packet}, s.reading)
}

func (d *devices) noteRefusal(c client, r *reading, now uint64) {
	known, repeated := d.heldUp[c]
	if r.refuser == "" || (!repeated && len(d.heldUp) == maxHeldUp) {
		return
	}
	if !repeated {
		known.first = now
	}
	d.heldUp[c] = refusals{stream: r.refuser, reason: r.reason, first: known.first, last: now}
}

func (d *devices) tick(now uint64) {
	if now%strandedTicks == 0 {
		d.stranded.age()
	}
	if now%ageTicks == 0 {
		d.connections.age()
	}
	for c, known := range d.heldUp { // the order has no effect
		if now-known.last >= heldUpTicks {
			delete(d.heldUp, c)
		}
	}
}

// HeldUp returns the devices that have got no acknowledgement here since a recent refusal, by account, stream and client.
func (g *Gate) HeldUp() (all []HeldUp) {
	for c, known := range g.devices.heldUp {
		all = append(all, HeldUp{c.account, known.stream, c.id, known.reason, time.Duration(g.ticks-known.first) * frontend.TickInterval})
	}
	slices.SortFunc(all, func(a, b HeldUp) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Client, b.Client))
	})
	return all
}
