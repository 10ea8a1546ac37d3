package command

import (
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/protocol"
)

// OpMQTT has the account, and then a command of the MQTT broker. It needs cluster level 8.
const OpMQTT Opcode = 192

// MQTT adds a command of the MQTT broker for the batch's account.
func (b *Batch) MQTT(c *mqttlog.Command) int { return b.addFields(OpMQTT, c.Append(b.fields())) }

// readMQTT decodes only the kind and the flags of an OpMQTT.
func readMQTT(body *protocol.Reader) mqttlog.Command {
	body.Bytes(body.Uvarint()) // the account
	return mqttlog.Command{Kind: mqttlog.Kind(body.Byte()), Flags: mqttlog.Flags(body.Uvarint())}
}
