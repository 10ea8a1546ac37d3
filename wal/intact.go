package wal

import "holdfast/wal/internal/layout"

// peerReader reads for the repairs of other stores.
type peerReader struct {
	reader *Reader
	asked  uint64 // the index of the last call
}

// Intact returns what this store can read of the bytes that another store lacks. The caller makes sure,
// by Mark, that both mean the same entry. ErrNotPresent: the store has no such entry or bytes.
func (s *Store) Intact(h Hole) (parts []Part, err error) {
	p := s.idlePeerReader.Swap(nil)
	if p == nil {
		p = &peerReader{reader: s.newReader()}
	}
	defer s.idlePeerReader.Store(p)
	m, err := p.read(h)
	if err != nil {
		return nil, err
	}
	return m.parts(h.span()), nil
}

func (h Hole) span() layout.Span { return layout.Span{From: h.From, To: max(h.From, h.To)} }

func (p *peerReader) read(h Hole) (m remains, err error) {
	// The indices of one request ascend, and a read error may have passed since the last request.
	newRequest := h.Index <= p.asked
	p.asked = h.Index
	if newRequest {
		p.reader = p.reader.store.newReader()
	}
	err = p.reader.view(func(r *Reader) error {
		e, err := r.locate(h.Index)
		switch want := h.span(); {
		case err != nil || want.Len() == 0:
			return err
		case want.To > e.size:
			return &beyondEndError{h.Index, e.size}
		default:
			return r.readSpan(&m, h.Index, want)
		}
	})
	return m, err
}
