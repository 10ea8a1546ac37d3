package mqttport

import (
	"slices"
	"time"

	"holdfast/internal/mqtt/packet"
)

// A large packet counts from its header until the broker releases it. At first only its received bytes count, in Port.received,
// so that a slow device holds no memory that it does not use. But half packets can fill that pool and wait for each other. So a link
// that finds it full reserves its whole packet in Port.incoming. Without space there it stops reading, and TCP slows its device down.

var errStalled = &packet.Error{Reason: packet.ServerBusy, Text: "the device has stopped in the middle of a large packet, whose memory other devices need"}

// reserve waits for the memory of the incomplete packet in the unread bytes, or until the link ends.
func (l *link) reserve() {
	size, _ := packet.Length(l.unread) // hasPacket has seen no error
	if size <= smallPacketBytes || l.reservedBytes > 0 {
		return
	}
	if l.receivedBytes == 0 {
		l.packetBeganAt = time.Now()
	}
	l.countReceived(len(l.unread))
	keptFree := 0
	if time.Since(l.packetBeganAt) > l.port.limits.promptWait { // the rest lets a fast device pass the slow ones
		keptFree = l.port.received.sizeBytes / 4
	}
	if l.port.received.freeBytes() > keptFree {
		return
	}
	isTaken := l.port.incoming.of(size).take(size, l.interrupted)
	if !isTaken {
		return
	}
	l.countReceived(0)
	l.reservedBytes = size
	l.heardAt = time.Now() // the silence was ours
	if size > mediumPacketBytes {
		l.unread = slices.Grow(l.unread, size+readBufferBytes-len(l.unread)) // the last read may go beyond the packet
	}
}

// watchesStall reports whether the link has a reservation, and no keep-alive that would end it soon enough.
func (l *link) watchesStall() bool {
	return l.reservedBytes > 0 && (l.keepAlive == 0 || l.keepAlive-time.Since(l.heardAt) > l.port.limits.stallWait)
}

func (l *link) countReceived(bytes int) {
	if bytes != l.receivedBytes {
		l.port.received.add(bytes - l.receivedBytes)
		l.receivedBytes = bytes
	}
}

// cancelReservation ends both counts of the incomplete packet.
func (l *link) cancelReservation() {
	l.countReceived(0)
	if l.reservedBytes > 0 {
		l.port.incoming.of(l.reservedBytes).add(-l.reservedBytes)
		l.reservedBytes = 0
	}
}

// chargePacket counts a packet that goes to the broker. It needs the lock.
func (l *link) chargePacket(cost int) {
	l.readAhead += cost
	if cost > smallPacketBytes && !l.closed {
		l.port.incoming.of(cost).add(cost)
		l.port.received.add(cost)
		l.pooledBytes[poolIndex(cost)] += cost
	}
}

// keepPooled gives back all but so many bytes. The broker releases sums, so the read-ahead is the only bound on the large
// packets that it still has. It needs the lock.
func (l *link) keepPooled(mostBytes int) {
	for i, pooled := range l.pooledBytes {
		if pooled > mostBytes {
			l.port.incoming[i].add(mostBytes - pooled)
			l.port.received.add(mostBytes - pooled)
			l.pooledBytes[i] = mostBytes
		}
	}
}
