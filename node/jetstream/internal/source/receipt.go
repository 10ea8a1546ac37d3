package source

import "holdfast/node/jetstream/internal/wire"

// An edit may change or delete the consumer of a source before flow control has acknowledged the last messages. The request
// therefore has a wire.Receipt of the fetcher that the consumer has served last.

// takeOver notes that the fetcher will ask for the consumer of a closed one. The proposals of that one may still be applied.
func (f *fetcher) takeOver(old *fetcher) {
	f.former = old
	if old.former != nil { // the consumer has never served old
		f.former = old.former
	}
}

// renewReceipt takes the receipt from the stream's state. The stream forgets a source that an edit has replaced.
func (f *fetcher) renewReceipt() {
	if seq, date := f.stream.LastCopied(f.name); seq > 0 {
		f.receipt = wire.Receipt{Seq: seq, Date: date, Filters: f.filterHash}
	}
}

// withReceipt adds the receipt to the header of a request about the fetcher's consumer.
func (f *fetcher) withReceipt(header []byte) []byte {
	if f.former != nil {
		return f.former.receipt.AddTo(header)
	}
	if !f.gone {
		return header
	}
	f.renewReceipt()
	return f.receipt.AddTo(header)
}
