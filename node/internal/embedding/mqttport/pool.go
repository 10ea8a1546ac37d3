package mqttport

import (
	"slices"
	"sync"
)

const (
	// smallPacketBytes is the largest packet that needs no pool.
	smallPacketBytes = 16 << 10
	// mediumPacketBytes is the largest packet of the first pool. Slow devices with larger ones can hold the second for minutes.
	mediumPacketBytes = 128 << 10
)

// pools bound the RAM of the large packets of all links, in one direction.
type pools [2]pool

func poolIndex(packetBytes int) int {
	if packetBytes <= mediumPacketBytes {
		return 0
	}
	return 1
}

func (ps *pools) of(packetBytes int) *pool { return &ps[poolIndex(packetBytes)] }

// setSize precedes the first use.
func (ps *pools) setSize(bytes int) { ps[0].sizeBytes, ps[1].sizeBytes = bytes/4, bytes/4*3 }

// pool counts bytes. It serves claims in order while it has any space, so a packet above its size passes too.
type pool struct {
	sizeBytes int

	mu        sync.Mutex
	usedBytes int
	waiting   []*claim // empty while there is space
}

// claim is a wait for bytes of a pool.
type claim struct {
	bytes   int
	granted chan struct{}
}

func (p *pool) hasSpace() bool { return p.freeBytes() > 0 }

func (p *pool) freeBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sizeBytes - p.usedBytes
}

// take waits for bytes. It returns false, and takes nothing, if cancel is closed first.
func (p *pool) take(bytes int, cancel <-chan struct{}) bool {
	c := &claim{bytes: bytes, granted: make(chan struct{})}
	p.mu.Lock()
	p.waiting = append(p.waiting, c)
	p.serve()
	p.mu.Unlock()
	select {
	case <-c.granted:
		return true
	case <-cancel:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting = slices.DeleteFunc(p.waiting, func(other *claim) bool { return other == c })
	return isDone(c.granted)
}

// add counts bytes that are in RAM already. A negative number gives bytes back.
func (p *pool) add(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.usedBytes += bytes
	p.serve()
}

func (p *pool) serve() {
	for len(p.waiting) > 0 && p.usedBytes < p.sizeBytes {
		p.usedBytes += p.waiting[0].bytes
		close(p.waiting[0].granted)
		p.waiting = p.waiting[1:]
	}
}
