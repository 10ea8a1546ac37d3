package broker

import "holdfast/node/internal/serving/broker/device"

// admitStored asks the port for the memory to send a stored message. Without it, the message stays on the disk, and the connection
// counts as full until its turn has come. A live message is not asked for, because it would wait in RAM as well.
func (h *host) admitStored(c *conn, at place) bool {
	rationer, rations := c.link.(device.Rationer)
	stream := h.Machine.StreamOf(at.stream)
	if !rations || stream == nil {
		return true
	}
	stored, exists := stream.Message(at.seq)
	isAdmitted := !exists || rationer.Admit(int(stored.Location.Size))
	if !isAdmitted {
		c.outbound.full = true
	}
	return isAdmitted
}

// hasSpace reports whether the next write to a connection may have another message. It asks the port once for each write.
func (c *conn) hasSpace() bool {
	o := &c.outbound
	if o.space == 0 && !o.full {
		o.space = sliceBytes
		if pacer, paces := c.link.(device.Pacer); paces {
			o.space = min(sliceBytes, pacer.Space())
		}
		o.full = o.space == 0
	}
	return len(c.out) < o.space
}
