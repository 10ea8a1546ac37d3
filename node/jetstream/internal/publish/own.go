package publish

import (
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// Store adds a message of the outbox to the open batch. The caller has checked that the disks have
// space for it, and has charged its memory.
func (p *Publisher) Store(into *machine.Stream, m *frontend.Message, sender machine.Sender) {
	m = &frontend.Message{Subject: m.Subject, Header: wire.ForStream(m.Header, into.Config()), Payload: m.Payload}
	header := p.storedHeader(m.Header)
	p.Admission.ChargeDisk(frontend.DiskBytes(len(header)+len(m.Payload), len(m.Subject)))
	p.storesOwn, p.ownSender = true, sender
	p.Requests.Resume(frontend.Ticket{}, nil, func() { p.addAdmitted(into, m, nil, header) })
	p.storesOwn = false
}

// Attach adds an advisory to the open batch without closing that batch first, so that it shares the
// fate of the previous command. Like any message, it is only counted if the disks or the memory are full.
func (p *Publisher) Attach(m *frontend.Message) {
	s := p.Account.Match(m.Subject)
	switch {
	case s == nil || p.Incomplete(s):
		return
	case !p.takePublish(s, m):
		p.CountDropped(s, frontend.OfMemory)
		return
	case !p.Admission.TakeDiskFor(s, frontend.DiskBytes(len(m.Payload), len(m.Subject))):
		p.CountDropped(s, frontend.OfDisk)
		return
	}
	p.declareSender(false, 1)
	p.Batcher.Builder().Publish(s.Incarnation(), p.StoredSubject(s, m.Subject), nil, m.Payload)
	p.NoteWrite(s)
}
