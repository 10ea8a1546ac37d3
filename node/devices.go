package node

import (
	"time"

	"holdfast/internal/mqtt/bridge"
	"holdfast/node/config"
	"holdfast/node/mqtt/broker"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/process/impact"
	"holdfast/node/process/reload"
)

// deviceInput is an event of the MQTT port, or a NATS message for the devices of an account.
type deviceInput struct {
	account string
	device.Input
}

// mqttSetup connects the member's brokers to the embedded server.
func (n *Node) mqttSetup() *broker.Setup {
	return &broker.Setup{
		Router: n.links.Router, MayHostOthers: n.links.LinksClusters,
		Settings: brokerSettings(impact.QueueLimitsOf(n.config)), Users: n.deviceUsers,
		Bridges:     func() []*bridge.Settings { return n.bridges },
		RetainDelay: func() time.Duration { return n.mqtt.RetainDelay },
	}
}

func brokerSettings(limits impact.QueueLimits) broker.Settings {
	return broker.Settings{
		SessionMessages: uint64(limits.Messages), QueueBytes: uint64(limits.MB) << 20, AbsenceSeconds: limits.AbsenceSeconds,
		OnlyRaises: limits.OnlyRaises, QueuesQoS0: limits.QueuesQoS0,
	}
}

func (n *Node) deviceUsers() broker.Users {
	if users := n.links.DeviceUsers(); users != nil {
		return users
	}
	return nil
}

// sessionsAbsentFor counts the MQTT sessions that a longest absence would end at once. It runs on the loop.
func (n *Node) sessionsAbsentFor(seconds uint32) (sessions int) {
	if seconds == 0 {
		return 0
	}
	for _, r := range n.member.Machine().MQTTRegistries() {
		now, _ := n.observer.LogClock()
		sessions += r.AbsentFor(seconds, now)
	}
	return sessions
}

func (n *Node) prepareMQTTSettings(next *config.Config) (reload.Change, error) {
	settings := brokerSettings(impact.QueueLimitsOf(next))
	apply := func() {
		n.member.SetMQTTSettings(settings)
		n.mqtt = next.MQTT
		n.observer.SetMQTT(next.MQTT)
	}
	return reload.Change{Apply: func() error { return n.call(apply) }}, nil
}

// deviceService asks the loop whether the broker serves a new MQTT connection.
func (n *Node) deviceService() device.Service {
	result := make(chan device.Service, 1)
	if n.call(func() { result <- n.member.DeviceService() }) != nil {
		return device.Undecided
	}
	return <-result
}

func (n *Node) putDeviceInputs(account string, inputs []device.Input) {
	n.mail.put(func(next *mail) {
		for i := range inputs {
			next.devices = append(next.devices, deviceInput{account, inputs[i]})
		}
	})
}

// handleDevices passes inputs to the member for up to chunksSlice. The rest waits for the next turn.
func (n *Node) handleDevices(arrived []deviceInput) {
	const betweenLooks = 64 // at the clock
	begin, taken := time.Now(), 0
	n.devices.pass(arrived, func(in *deviceInput) bool {
		n.member.HandleDevice(in.account, &in.Input)
		taken++
		return taken%betweenLooks != 0 || time.Since(begin) < chunksSlice
	})
	if len(n.devices.inputs) == 0 {
		n.links.HeardTaken()
	}
	if !n.devices.isEmpty() {
		n.mail.wake()
	}
}
