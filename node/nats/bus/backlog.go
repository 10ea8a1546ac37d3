package bus

import "sync"

// pieceBytes is the size of the pieces of a backlog.
const pieceBytes = 32 << 10

// piece is a part of a backlog.
type piece struct {
	length   int
	array    *[pieceBytes]byte
	messages int // of the flushes that end here
}

// freeArrays holds the arrays of pieces that were written. The garbage collector empties it after a burst.
var freeArrays = sync.Pool{New: func() any { return new([pieceBytes]byte) }}

func (p piece) bytes() []byte { return p.array[:p.length] }

// release gives the piece's memory to later backlogs.
func (p piece) release() { freeArrays.Put(p.array) }

// backlog holds the bytes that wait for the writer. It grows by pieces, because a single slice would be
// copied again and again while a large object is delivered.
type backlog []piece

// add copies bytes to the end.
func (b *backlog) add(bytes []byte) {
	for len(bytes) > 0 {
		if len(*b) == 0 || (*b)[len(*b)-1].length == pieceBytes {
			*b = append(*b, piece{array: freeArrays.Get().(*[pieceBytes]byte)})
		}
		last := &(*b)[len(*b)-1]
		copied := copy(last.array[last.length:], bytes)
		last.length += copied
		bytes = bytes[copied:]
	}
}
