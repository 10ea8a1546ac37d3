package config

import (
	"strings"

	"holdfast/internal/mqtt/bridge/bridgeconf"
)

// Bridges returns those of the tables and of MQTT.Include, and reads their files. A place without a file has the whole path of
// its key. It is for the node's own packages.
func (c *Config) Bridges() (all []*bridgeconf.Bridge) {
	for i := range c.MQTT.Bridges {
		b := bridgeconf.FromTable(&c.MQTT.Bridges[i], readPrivate)
		b.Start.Key = element("mqtt.bridge", i)
		for j := range b.Remarks {
			b.Remarks[j].Key = strings.TrimSuffix(b.Start.Key+"."+b.Remarks[j].Key, ".")
		}
		all = append(all, b)
	}
	if parsed := c.mosquitto.config; parsed != nil && c.MQTT.Include != "" {
		for _, b := range bridgeconf.FromMosquitto(parsed, new(mosquittoFiles).Read) {
			b.Account = c.MQTT.Account
			all = append(all, b)
		}
	}
	return all
}

func (c *Config) checkBridges() {
	isTaken := map[string]bool{}
	for _, b := range c.Bridges() {
		for _, r := range b.Remarks {
			c.source.remark(r)
		}
		if isTaken[b.Name] {
			c.source.remark(bridgeconf.Remark{Place: b.Start, Severity: bridgeconf.Error, Text: "two bridges have the name " + b.Name})
		}
		isTaken[b.Name] = true
	}
}

func (s *source) remark(r bridgeconf.Remark) {
	p := keyProblem{Problem: Problem{File: r.File, Line: r.Line, Text: r.Text}, key: mosquittoKey}
	if r.File == "" {
		p = keyProblem{Problem: s.at(r.Key, "%s", r.Text), key: r.Key}
	}
	p.Warning = r.Severity == bridgeconf.Warning
	if r.Severity == bridgeconf.Error {
		s.problems = append(s.problems, p)
	} else {
		s.notes = append(s.notes, p.Problem)
	}
}
