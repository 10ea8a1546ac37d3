package member

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/health"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/mqtt/conversion"
	"holdfast/node/serving/frontend"
	"holdfast/protocol"
)

// buildBroker adds the MQTT broker of an account. A member needs it even without a port for MQTT, because it may lead.
func buildBroker(b *frontendBuilder, index int) {
	o, account := b.options, b.options.Accounts[index]
	if o.MQTT == nil || account.System {
		return
	}
	b.add("MQTT "+account.Name, index, func(node frontend.Node) frontend.Frontend { // no account has a space in its name
		return broker.New(broker.Options{
			Machine: b.machine, Node: node.(broker.Node), Queue: b.queue, Router: o.MQTT.Router(account.Name), Logger: o.Logger,
			Account: account.Name, Host: o.Random() | 1, Incomplete: b.incomplete, MaxQueued: o.MaxQueued, IsHeapFull: o.IsHeapFull,
			Users: o.MQTT.Users, RetainDelay: o.MQTT.RetainDelay,
			QueuesQoS0: func() bool { return o.MQTT.Settings.QueuesQoS0 },
			Bridges:    b.bridgeOptions(),
			Limits:     func() mqttlog.Limits { return b.mqttLimits(index) },
			Gateways: conversion.Gateways{
				Servers: o.serverNames, OwnNames: o.ownServerNames, Activate: func() { b.brokers.activate(b.brokers.byAccount[account.Name]) },
				MayHostOthers: o.mayHostOthers,
			},
		})
	})
}

func (b *frontendBuilder) bridgeOptions() broker.BridgeOptions {
	options := broker.BridgeOptions{
		LastRestore: b.lastRestore,
		IsAlone:     func() bool { return b.members() == 1 },
		MaxPayload:  func() int { return cmp.Or(b.options.MaxPayload, server.MAX_PAYLOAD_SIZE) },
	}
	if settings := b.options.MQTT.Bridges; settings != nil {
		options.Settings = settings()
	}
	return options
}

// lastRestore returns the log index of the last restore by hand, or 0. A start from the member's own archive is none.
func (b *frontendBuilder) lastRestore() uint64 {
	for _, f := range slices.Backward(b.foundings()) {
		if f.Voter.IsBackup() {
			return f.Index
		}
	}
	return 0
}

// mqttLimits returns the bounds of an account's queues, as they follow from this member's store and memory.
func (s *session) mqttLimits(account int) mqttlog.Limits {
	return s.mqttLimitsWith(s.options.MQTT.Settings, account)
}

func (s *session) mqttLimitsWith(settings broker.Settings, account int) mqttlog.Limits {
	spare, reserve := s.space.Local()
	sizes := broker.Sizes{Store: s.store.Used() + min(spare+reserve, math.MaxInt64/2), Allowed: math.MaxInt64, Memory: s.queue.MemoryLimit()}
	served := &s.options.Accounts[account]
	if served.Allowed != nil && served.Allowed.MaxStore > 0 {
		sizes.Allowed = served.Allowed.MaxStore
	}
	state := s.machine.Account(served.Name)
	sizes.UsedMemory = s.machine.Memory() + s.queue.ReaderMemory()
	sizes.Budget, sizes.IsStoreInRAM = s.queue.WholeMemoryBudget()
	return settings.For(state).SharedLimitsOf(state.MQTT(), sizes)
}

// mqttCeilings returns the limits of an account that a change of the settings lowers.
func (s *session) mqttCeilings(old, next broker.Settings, account string) mqttlog.Limits {
	state := s.machine.Account(account)
	if state.MQTT().GatewayStage() != mqttlog.StageIdle { // a conversion obeys no limit
		old = next
	}
	budget, _ := s.queue.WholeMemoryBudget()
	return next.For(state).Lowered(old.For(state), budget)
}

// SetMQTTSettings changes the limits of the MQTT queues. They apply while this member leads.
func (m *Member) SetMQTTSettings(settings broker.Settings) {
	if m.options.MQTT == nil || settings == m.options.MQTT.Settings {
		return
	}
	old := m.options.MQTT.Settings
	m.options.MQTT.Settings = settings
	if m.session.Running() {
		for account, b := range m.session.brokers.byAccount {
			b.SettingsChanged(m.session.mqttCeilings(old, settings, account))
		}
	}
}

// QueuedAtRisk counts the messages of the MQTT queues that other settings would shorten.
func (m *Member) QueuedAtRisk(settings broker.Settings) (messages uint64) {
	s := m.session
	if m.options.MQTT == nil || !s.Running() || settings == m.options.MQTT.Settings {
		return 0
	}
	for _, registry := range s.machine.MQTTRegistries() {
		if index := m.options.servedIndex(registry.Account); index >= 0 {
			ceilings := s.mqttCeilings(m.options.MQTT.Settings, settings, registry.Account)
			messages += registry.AtRisk(s.mqttLimitsWith(settings, index).Least(ceilings))
		}
	}
	return messages
}

// brokers are the MQTT brokers of a session.
type brokers struct {
	byAccount map[string]*broker.Broker
	active    []*broker.Broker // have got an input, or have had a report to send; only these have connections
}

func (bs *brokers) add(account string, b *broker.Broker) {
	if bs.byAccount == nil {
		bs.byAccount = map[string]*broker.Broker{}
	}
	bs.byAccount[account] = b
}

func (bs *brokers) remove(account string) {
	old := bs.byAccount[account]
	delete(bs.byAccount, account)
	bs.active = slices.DeleteFunc(bs.active, func(b *broker.Broker) bool { return b == old })
}

func (bs *brokers) activate(b *broker.Broker) {
	if b.Activate() {
		bs.active = append(bs.active, b)
	}
}

// haveOutage reports whether a broker admits devices without a leader.
func (bs *brokers) haveOutage() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(bs.byAccount)), (*broker.Broker).HasOutage)
}

func (bs *brokers) pump() {
	for _, b := range bs.active {
		b.Pump()
	}
}

// DeviceService says whether the broker serves new MQTT connections.
func (m *Member) DeviceService() device.Service {
	s := m.session
	switch {
	case m.options.MQTT == nil || !s.Running() || s.machine.Level() < protocol.MinLevel:
		return device.Undecided
	case slices.ContainsFunc(s.servedMQTT(), isConverting):
		return device.Converting
	case s.machine.HasMQTT(), s.brokers.haveOutage(), s.origin.CaughtUp():
		return device.Broker
	}
	return device.Undecided // this member may lack the entries that make a conversion due
}

// HandleDevice takes an event of the MQTT port, or a message for the devices of an account.
func (m *Member) HandleDevice(account string, in *device.Input) {
	s := m.session
	b := s.brokers.byAccount[account]
	if b == nil || !s.Running() || s.machine.Level() < protocol.MinLevel {
		m.turnAway(account, in)
		return
	}
	s.brokers.activate(b)
	b.Take(in)
}

// turnAway ends a connection that no broker can take. A member that is only starting sends no CONNACK, because some clients
// never dial again after a refusal.
func (m *Member) turnAway(account string, in *device.Input) {
	if in.Kind != device.Received || in.Packet.Type != packet.Connect {
		return
	}
	if m.options.servedIndex(account) < 0 {
		m.options.Logger.Warn("MQTT connection refused: its account has no JetStream; enable JetStream for the account",
			"account", account, "user", in.Link.Login().User, "address", in.Link.Login().Address)
		in.Link.Send(packet.Append(nil, in.Packet.Login.Version, &packet.Packet{Type: packet.ConnAck, Reason: packet.ServerUnavailable}))
	}
	in.Link.Close()
}

// StopDevices ends the connections of the MQTT broker, so that their sessions and wills need not wait for a timeout.
func (m *Member) StopDevices() {
	if m.session.Running() {
		for _, b := range m.session.brokers.active {
			b.Stop()
		}
	}
}

// ServesDevices reports whether a connection or a will is still unfinished after StopDevices.
func (m *Member) ServesDevices() bool {
	return m.session.Running() && slices.ContainsFunc(m.session.brokers.active, (*broker.Broker).Busy)
}

// RetainedWarning describes the retained messages of an account if they are near their limit, or returns "".
func (m *Member) RetainedWarning(account string) string {
	s, index := m.session, m.options.servedIndex(account)
	if m.options.MQTT == nil || !s.Running() || index < 0 {
		return ""
	}
	retained, limits := s.retainedOf(index)
	return broker.RetainedWarning(retained, limits, m.IsLoweredByRAMDisk(account, mqttlog.RetainedLimit))
}

// retainedOf returns the stream of an account's retained messages, which may be nil, and the limits that apply to it.
func (s *session) retainedOf(account int) (*machine.Stream, mqttlog.Limits) {
	r := s.machine.Account(s.options.Accounts[account].Name).MQTT()
	if !r.IsOpen() {
		return nil, mqttlog.Limits{}
	}
	return s.machine.StreamOf(r.RetainedStream), r.Limits
}

// IsLoweredByRAMDisk reports whether other data on a RAM disk has lowered a limit of an account by a real share. The limit is
// mqttlog.RetainedLimit, SessionLimit or FullQueue. Each follows from the part of the memory budget that the store leaves.
func (m *Member) IsLoweredByRAMDisk(account string, limit mqttlog.Cause) bool {
	s, index := m.session, m.options.servedIndex(account)
	if m.options.MQTT == nil || !s.Running() || index < 0 {
		return false
	}
	retained, limits := s.retainedOf(index)
	var own uint64
	switch r := s.machine.Account(account).MQTT(); {
	case limit == mqttlog.RetainedLimit && retained != nil:
		_, own = retained.Size()
	case limit == mqttlog.FullQueue && r.IsOpen():
		own = r.QueuedBytes()
	}
	budget, _ := m.memory.Use()
	left := s.queue.MemoryLimit() // the whole budget, unless the store is in RAM
	other := min(budget-left, s.machine.LiveBytes()-int64(own))
	if !health.IsRealShare(other, budget) {
		return false
	}
	// Retained messages also have limits that do not follow from the memory.
	return limit != mqttlog.RetainedLimit || broker.RetainedWouldFit(m.options.MQTT.Settings, retained, limits, left+other)
}

// ServesAccount reports whether an account exists and has JetStream.
func (m *Member) ServesAccount(account string) bool { return m.options.servedIndex(account) >= 0 }
