package inflight

// A subscription of NATS Streaming has no consumer sequences. It keeps the holder of a delivery,
// which is any number but 0, in their place.

// Holder returns the number that Add got as ConsumerSeq, or that Hand got last.
func (d *Delivery) Holder() uint64 { return d.ConsumerSeq }

// Hand gives a delivery to another holder.
func (t *Tracker) Hand(d *Delivery, holder uint64) { d.ConsumerSeq = holder }

// ArmWhere makes the selected deliveries due at one time, in stream order.
func (t *Tracker) ArmWhere(due int64, selected func(d *Delivery) bool) {
	t.Each(func(d *Delivery) {
		if selected(d) {
			t.Arm(d, due)
		}
	})
}
