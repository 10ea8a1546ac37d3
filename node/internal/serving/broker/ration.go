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
