package wire

import (
	"fmt"
	"slices"

	natsheader "holdfast/internal/header"
	"holdfast/node/machine"
)

// receiptHeader is in a request that changes or deletes the consumer of a source.
const receiptHeader = "Holdfast-Receipt"

// Receipt is the last ack of a source. Flow control acknowledges only now and then, and a consumer that gets other filters
// or is deleted forgets its deliveries. A work queue would then keep messages that the source has copied.
// It may still keep the last ones if the source is edited while the line is down.
type Receipt struct {
	Seq     uint64 // of the last copied message; 0 for no receipt
	Date    int64  // of that message at the origin, which tells it from that of another history
	Filters string // FilterHash of the source. Under other filters, the sequence says nothing about earlier messages.
}

// FilterHash identifies the filters of a source, and those of its consumer.
func FilterHash(filters []string) string {
	return machine.ConsumerHash(append([]string{"filters"}, slices.Sorted(slices.Values(filters))...)...)
}

// AddTo returns a header, which may be nil, with the receipt.
func (r Receipt) AddTo(header []byte) []byte {
	if r.Seq == 0 {
		return header
	}
	return WithLine(header, receiptHeader, fmt.Sprintf("%d %d %s", r.Seq, r.Date, r.Filters))
}

// ReceiptIn returns the receipt in a header, and whether it has one.
func ReceiptIn(header []byte) (r Receipt, ok bool) {
	_, err := fmt.Sscan(string(natsheader.Value(header, receiptHeader)), &r.Seq, &r.Date, &r.Filters)
	return r, err == nil
}
