package member

import (
	"errors"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/internal/serving/broker"
	"holdfast/node/internal/serving/conversion"
	"holdfast/node/internal/serving/mqttgateway"
	"holdfast/node/machine"
)

// isFenced reports whether a request comes from the MQTT gateway of a member, although its time is over. That member may lag or
// be cut off, so the leader decides. The broker would miss whatever the gateway acknowledged now.
func (b *frontendBuilder) isFenced(account string, reply []byte) bool {
	isOver := b.options.MQTT != nil && b.machine.HasBroker() && b.machine.Account(account).MQTT().GatewayStage() != mqttlog.StageDue
	return isOver && mqttgateway.IsOwnRequest(reply, func() []string { return b.openGateways(account) })
}

// openGateways returns the names of this cluster's servers whose gateways may have connections.
func (s *session) openGateways(account string) []string {
	if b := s.brokers.byAccount[account]; b != nil && s.Running() {
		return b.OpenGateways()
	}
	return s.options.serverNames()
}

// mayHostOthers is conversion.Gateways.MayHostOthers. The member must have MQTTOptions.
func (o *Options) mayHostOthers() bool {
	return o.MQTT.MayHostOthers != nil && o.MQTT.MayHostOthers()
}

// servedMQTT returns the MQTT state of the accounts that have a broker. Only these are converted.
func (s *session) servedMQTT() (all []*machine.MQTTRegistry) {
	for _, r := range s.machine.MQTTRegistries() {
		if s.brokers.byAccount[r.Account] != nil {
			all = append(all, r)
		}
	}
	return all
}

func isConverting(r *machine.MQTTRegistry) bool { return r.Gateway.Stage != mqttlog.StageIdle }

// gatewayConversion describes how the state of the MQTT gateway of an account becomes that of the broker.
type gatewayConversion struct {
	Account string
	Running bool
	// Obstacle is valid while it runs, and Leftovers afterwards.
	Obstacle mqttlog.Obstacle
	conversion.Leftovers
}

// GatewayConversions returns the conversions that run or have ended. The status uses it.
func (m *Member) GatewayConversions() (all []gatewayConversion) {
	for _, r := range m.session.servedMQTT() {
		switch {
		case isConverting(r):
			all = append(all, gatewayConversion{Account: r.Account, Running: true, Obstacle: r.Gateway.Obstacle})
		case r.Gateway.Ended != 0:
			all = append(all, gatewayConversion{Account: r.Account, Leftovers: conversion.LeftoversOf(m.session.machine.Account(r.Account))})
		}
	}
	return all
}

// AccountsToConvert returns the accounts in which a finalization would convert sessions.
func (m *Member) AccountsToConvert() (names []string) {
	s := m.session
	if !s.Running() || s.machine.HasBroker() {
		return nil
	}
	for _, account := range m.options.Accounts {
		if s.brokers.byAccount[account.Name] != nil && s.machine.Account(account.Name).Stream(mqttlog.GatewayMessages) != nil {
			names = append(names, account.Name)
		}
	}
	return names
}

// ConversionCapacities returns this member's capacity for each of AccountsToConvert.
func (m *Member) ConversionCapacities() (byAccount map[string]mqttlog.Capacity) {
	for _, name := range m.AccountsToConvert() {
		if byAccount == nil {
			byAccount = map[string]mqttlog.Capacity{}
		}
		spare, _ := m.session.space.Local()
		byAccount[name] = mqttlog.Capacity{Limits: m.session.mqttLimits(m.options.servedIndex(name)), FreeBytes: spare, HostsOthers: m.options.mayHostOthers()}
	}
	return byAccount
}

// ForecastConversion returns a function that does the next step of a broker.Forecast. The last step returns the losses.
func (m *Member) ForecastConversion(account string, capacity mqttlog.Capacity) (step func() (losses []string, isDone bool, err error)) {
	var forecast *broker.Forecast
	return func() ([]string, bool, error) {
		b := m.session.brokers.byAccount[account]
		if b == nil || !m.session.Running() {
			return nil, false, errors.New("the node's store or its accounts have just changed; try again")
		}
		if forecast == nil || !forecast.IsOf(b) {
			forecast = b.Forecast()
		}
		if isDone, err := forecast.Step(); !isDone {
			return nil, false, err
		}
		return forecast.Losses(capacity), true, nil
	}
}
