package packet

// writer writes the data types of section 1.5, or only measures them. The same code thus gives a length and its bytes.
type writer struct {
	version   Version
	measuring bool
	size      int    // if measuring
	dst       []byte // otherwise
}

func (w *writer) byte(b byte) {
	if w.measuring {
		w.size++
		return
	}
	w.dst = append(w.dst, b)
}

func (w *writer) bytes(b []byte) {
	if w.measuring {
		w.size += len(b)
		return
	}
	w.dst = append(w.dst, b...)
}

func (w *writer) uint16(n uint16) {
	w.byte(byte(n >> 8))
	w.byte(byte(n))
}

func (w *writer) uint32(n uint32) {
	w.uint16(uint16(n >> 16))
	w.uint16(uint16(n))
}

func (w *writer) varint(n int) {
	for ; n >= 0x80; n >>= 7 {
		w.byte(byte(n) | 0x80)
	}
	w.byte(byte(n))
}

func (w *writer) binary(b []byte) {
	w.uint16(uint16(len(b)))
	w.bytes(b)
}

func (w *writer) string(text string) {
	w.uint16(uint16(len(text)))
	if w.measuring {
		w.size += len(text)
		return
	}
	w.dst = append(w.dst, text...)
}

// bit returns mask if set is true, and otherwise 0.
func bit(set bool, mask byte) byte {
	if set {
		return mask
	}
	return 0
}
