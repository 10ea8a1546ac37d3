package mqttport

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker/device"
)

const (
	// A turn of the loop grows the stack of the reader that runs it. So a new goroutine takes over after each read. Only a
	// link with busyReads in a row, each within restAfter of the one before, keeps its goroutine until it rests.
	busyReads = 4
	restAfter = 100 * time.Millisecond

	// idleBufferBytes is the size of the buffer with which a link with TLS waits.
	idleBufferBytes = 512
)

// reader is the state of a link's reading side.
type reader struct {
	// unread has arrived and is not decoded. It only grows at its end, because the broker keeps the bytes before it.
	unread []byte
	// failure is the error that follows the unread bytes.
	failure error
	heardAt time.Time // of the last bytes, or of the end of a pause
	streak  int       // of reads without a rest
	idle    *[idleBufferBytes]byte
	upload  upload
}

var batches = sync.Pool{New: func() any { return new([]device.Input) }}

// read passes packets to the broker, until the link ends or another goroutine takes over.
func (l *link) read() {
	for isBusy := false; ; {
		budget, proceeds := l.awaitBudget()
		if !proceeds {
			l.reportEnd()
			return
		}
		if l.hasPacket() {
			l.pass(budget)
			isBusy = l.streak >= busyReads
			if !isBusy {
				go l.read()
				return
			}
		} else if rests := l.awaitBytes(isBusy); rests {
			go l.read()
			return
		}
	}
}

// awaitBudget waits while the broker or the device is far behind. It returns the cost that the link may pass on.
func (l *link) awaitBudget() (budget int, proceeds bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.why == nil && !l.closed {
		budget = l.port.allowedReadAhead() - l.readAhead
		if budget > 0 && l.responses <= maxResponseBytes {
			return budget, true
		}
		l.changed.Wait()
		l.heardAt = time.Now() // the silence was ours
	}
	return 0, false
}

// hasPacket reports whether the unread bytes suffice for a packet or an error.
func (l *link) hasPacket() bool {
	size, err := packet.Length(l.unread)
	return err != nil || size > l.Login().PacketLimit() || size > 0 && size <= len(l.unread)
}

// awaitBytes reads once, or ends the link. It returns true if a busy link has come to rest instead.
func (l *link) awaitBytes(isBusy bool) (rests bool) {
	l.awaitMemory()
	if l.holdsOthersUp() {
		l.end(errStalled)
		return false
	}
	watchesStall := l.watchesStall()
	var deadline time.Time
	switch {
	case isBusy:
		deadline = l.heardAt.Add(restAfter)
	case watchesStall:
		deadline = time.Now().Add(recheckPause)
	case l.keepAlive > 0:
		// A turn of the loop may have kept the reader from bytes that have arrived in time.
		now := time.Now()
		deadline = now.Add(max(l.keepAlive-now.Sub(l.heardAt), restAfter))
	}
	l.mu.Lock()
	isInterrupted := l.why != nil || l.closed
	if l.caughtUp != nil && !hasBytes(l.conn) {
		deadline = longAgo // TLS may still hold bytes
	}
	if !isInterrupted {
		_ = l.conn.SetReadDeadline(deadline) // a closed socket fails below
	}
	l.mu.Unlock()
	if isInterrupted {
		return false
	}
	err := l.fill(isBusy)
	switch {
	case err == nil && l.record.IsDropped(): // with TLS, the callback may come after the device's next packet
		l.dropped()
	case err == nil:
		l.followLimits()
	case !errors.Is(err, os.ErrDeadlineExceeded):
		l.end(causeOf(err))
	case l.confirmCaughtUp():
	case isBusy:
		return true
	case !watchesStall:
		l.end(errSilent)
	}
	return false
}

func causeOf(err error) *packet.Error {
	if violation, is := errors.AsType[*packet.Error](err); is {
		return violation
	}
	if errors.Is(err, io.EOF) {
		return &packet.Error{Text: "the device has closed the connection"}
	}
	return &packet.Error{Text: err.Error()}
}

// fill reads once, and adds to the unread bytes. The device may stall at any byte, so the link waits without a buffer for them.
func (l *link) fill(isBusy bool) error {
	switch {
	case l.failure != nil:
		return l.failure
	case l.tcp == nil:
		return l.fillFromRecord(isBusy)
	}
	arrived, err := l.tcp.read(isBusy)
	if err != nil {
		return err
	}
	l.keep(arrived)
	l.tcp.releaseBuffer()
	return nil
}

// fillFromRecord takes a whole record of TLS, so that TLS can give up its own copy.
func (l *link) fillFromRecord(isBusy bool) error {
	if l.idle == nil {
		l.idle = new([idleBufferBytes]byte)
	}
	buffers := tlsBuffersOf(l.conn)
	count, err := l.conn.Read(l.idle[:])
	arrived := l.idle[:count]
	if rest := buffers.decryptedBytes(); count > 0 && rest > 0 {
		l.unread = slices.Grow(l.unread, count+rest)
		arrived = append(l.unread[len(l.unread):], arrived...)
		rest, _ = l.conn.Read(arrived[count : count+rest])
		arrived = arrived[:count+rest]
	}
	if !isBusy || count == 0 { // a busy link needs them again at once
		buffers.free()
	}
	if count == 0 {
		return err
	}
	l.keep(arrived) // TLS repeats an error that has come with bytes
	return nil
}

// keep copies bytes that have arrived.
func (l *link) keep(arrived []byte) {
	now := time.Now()
	l.streak++
	if now.Sub(l.heardAt) > restAfter {
		l.streak = 0
	}
	l.heardAt = now
	if l.frames != nil {
		arrived, l.failure = l.frames.unwrap(arrived, l.pong)
	}
	l.unread = append(l.unread, arrived...)
}

// take removes a packet from the unread bytes.
func (l *link) take(size int) []byte {
	raw := l.unread[:size:size]
	l.unread = l.unread[size:]
	if len(l.unread) == 0 {
		l.unread = nil
	} else if size > readBufferBytes {
		l.unread = slices.Clone(l.unread) // the rest would keep the packet in RAM after its release
	}
	return raw
}

func (l *link) takePacket(size int, p *packet.Packet) error {
	if l.isLenient {
		return packet.DecodeLeniently(l.version, l.take(size), p)
	}
	return packet.Decode(l.version, l.take(size), p)
}

// pass gives the broker the complete packets, as far as the budget and the rate limit allow.
func (l *link) pass(budget int) {
	size, _ := packet.Length(l.unread) // decode reports an error
	awaited := l.poolAhead(size)
	if awaited != nil {
		isGranted := awaited.take(size, l.interrupted)
		if !isGranted {
			return
		}
		l.heardAt = time.Now() // the silence was ours
	}
	batch := batches.Get().(*[]device.Input)
	inputs := (*batch)[:0]
	var cost, messages, bytes int
	var err error
	var delay time.Duration
	arrived := l.unread
	l.throttle.hasGone = l.throttle.hasGone && l.hasGone() // the broker may have refused its successor
	for err == nil && delay == 0 && cost < budget && l.hasPacket() {
		inputs = append(inputs, device.Input{Kind: device.Received, Link: l})
		in := &inputs[len(inputs)-1]
		before := l.unread
		err = l.decode(in)
		if err == nil && in.Packet.Type == packet.Publish {
			if delay, in.IsExcess = l.limit(&in.Packet, len(inputs)-1); delay > 0 {
				l.unread = before
			} else {
				messages++
				bytes += len(in.Packet.Payload)
			}
		}
		isIgnored := l.isLenient && in.Packet.Type == packet.PingResp // as by Mosquitto
		if err != nil || isIgnored || delay > 0 || in.IsExcess && !definesAlias(&in.Packet) {
			*in = device.Input{}
			inputs = inputs[:len(inputs)-1]
			continue
		}
		cost += in.Cost
	}
	inputs = l.keepLastStates(inputs)
	l.mu.Lock()
	for i := range inputs {
		l.chargePacket(inputs[i].Cost)
	}
	l.keepPooled(l.readAhead)
	l.mu.Unlock()
	if awaited != nil {
		awaited.add(-size) // the charge has replaced these bytes
	}
	if len(l.unread) < len(arrived) { // a large packet that waits for the rate limit still holds its memory
		l.endUpload()
		if !l.hasPacket() {
			l.unread = slices.Clone(l.unread) // half a packet would keep those before it in RAM
		}
	}
	if l.meter != nil {
		l.meter.received.add(arrived[:len(arrived)-len(l.unread)])
	}
	if messages > 0 {
		l.record.Count(messages, bytes, l.heardAt)
	}
	if len(inputs) > 0 {
		l.port.opts.Inputs(l.Login().Account, inputs)
	}
	clear(inputs)
	*batch = inputs
	batches.Put(batch)
	if err != nil {
		l.end(causeOf(err))
	}
	l.port.opts.Serve()
	if delay > 0 {
		l.awaitRate(delay)
	}
}

func (l *link) decode(in *device.Input) error {
	size, err := packet.Length(l.unread)
	if err != nil {
		return err
	}
	if limit := l.Login().MaxPacketBytes; size > limit {
		return &packet.Error{Reason: packet.PacketTooLarge, Text: fmt.Sprintf("a packet has %d bytes, and max_payload is %d", size, limit)}
	}
	if limit := l.Login().PacketLimit(); size > limit {
		return &packet.Error{Reason: packet.PacketTooLarge, Text: fmt.Sprintf("a packet has %d bytes, and max_packet_size is %d", size, limit)}
	}
	in.Cost = costOf(size)
	err = l.takePacket(size, &in.Packet)
	if err != nil {
		return err
	}
	if terms := l.Login().File; terms != nil {
		return applyFileTerms(terms, &in.Packet)
	}
	return l.applyQoS2Rules(&in.Packet)
}

// reportEnd is the last act of a link's last reader.
func (l *link) reportEnd() {
	l.unread = nil
	l.endUpload()
	l.mu.Lock()
	why, closed := l.why, l.closed
	l.mu.Unlock()
	if !closed {
		l.port.opts.Inputs(l.Login().Account, []device.Input{{Kind: device.Ended, Link: l, Why: *why, DropsWill: why == errWillForbidden}})
	}
	l.mu.Lock()
	l.hasEnded = true
	l.releaseSuccessors()
	l.mu.Unlock()
	if !closed {
		l.port.opts.Serve()
	}
}
