package conversion_test

import (
	"math"
	"testing"
	"time"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/serving/mqttgateway"
	"holdfast/node/machine"
)

// convertAt finalizes a level, and lets the conversion end.
func (g *gatewaySite) convertAt(level byte) {
	g.level = level
	g.must(func(*machine.Batch) {})
	g.restart()
	g.run(6*time.Second, nil)
	g.wantProgress(mqttlog.StageIdle, 0)
}

func TestAnOpenDeliveryWithQoS2GetsEveryPacketIDReleased(t *testing.T) {
	g := newGatewaySite(t, 7)
	consumer := g.addSession("n1", "valve", false, map[string]byte{"a": 2})
	g.publish(2, "a", "open")
	g.deliver(consumer, 1)
	g.store("$MQTT.out.pubrel."+mqttgateway.Hash("valve"), "Nmqtt-PubRel:9", "")
	g.convertAt(feature.ReleasedIDs)

	// Each connection sends a part of its window, and gets responses to fewer. Then the node restarts.
	const window, sent, completed = 1000, 900, 800
	apply := func(c mqttlog.Command) { g.must(func(b *machine.Batch) { b.MQTT(&c) }) }
	var released packet.IDSet
	for number := range uint64(math.MaxUint16/completed + 1) {
		from := mqttlog.Connection{Host: 9, Number: number + 1}
		apply(mqttlog.Command{Kind: mqttlog.Connect, From: from, ClientID: "valve", Expiry: mqttlog.NeverExpires, Window: window})
		deliveries := g.account().MQTT().Session("valve").Window(0)
		var acks []mqttlog.Ack
		for _, d := range deliveries[:min(completed, len(deliveries))] {
			if d.HasMessage() {
				if released.Len() != math.MaxUint16 {
					t.Errorf("the message comes after only %d packet IDs were released", released.Len())
				}
				return
			}
			released.Add(d.PacketID())
			acks = append(acks, mqttlog.Ack{Connection: from.Number, Delivery: d.Number, Kind: mqttlog.AckDone})
		}
		lastSent := deliveries[sent-1].Number
		apply(mqttlog.Command{Kind: mqttlog.Acks, From: from, Acks: acks})
		apply(mqttlog.Command{Kind: mqttlog.Detach, From: from, Expiry: mqttlog.NeverExpires, Sent: lastSent})
		g.restart()
	}
	t.Error("the message never comes")
}

func TestOtherSessionsGetNoPacketIDReleased(t *testing.T) {
	g := newGatewaySite(t, 7)
	lowMessage := g.addSession("n1", "low-message", false, map[string]byte{"a": 2})
	lowFilter := g.addSession("n1", "low-filter", false, map[string]byte{"b": 1})
	g.addSession("n1", "absent", false, map[string]byte{"b": 2})
	g.publish(1, "a", "x")
	g.publish(2, "b", "y")
	g.deliver(lowMessage, 1)
	g.deliver(lowFilter, 1)
	g.convertAt(feature.ReleasedIDs)
	g.want("the sessions", g.sessions(), "low-message: a/2 #1:a=x/1", "low-filter: b/1 #1:b=y/1", "absent: b/2 #1:b=y/2")
}

// At level 8, the gateway's streams belong to another cluster.
func TestFinalizingFromLevel8ConvertsNothing(t *testing.T) {
	g := newGatewaySite(t, feature.MQTTBroker)
	g.addSession("n1", "valve", false, map[string]byte{"a": 2})
	g.level++
	g.must(func(*machine.Batch) {})
	if stage := g.account().MQTT().GatewayStage(); stage != mqttlog.StageIdle {
		t.Errorf("a conversion is in stage %d", stage)
	}
}
