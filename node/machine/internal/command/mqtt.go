package command

import "holdfast/internal/mqtt/mqttlog"

// OpMQTT has the account, and then a command of the MQTT broker. It needs cluster level 8.
const OpMQTT Opcode = 192

// MQTT adds a command of the MQTT broker for the batch's account.
func (b *Batch) MQTT(c *mqttlog.Command) int { return b.addFields(OpMQTT, c.Append(b.fields())) }
