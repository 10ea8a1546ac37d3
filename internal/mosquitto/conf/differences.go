package conf

func (p *parser) differ(l Line, text string) {
	p.config.Differences = append(p.config.Differences, l.Problemf("%s", text))
}

// noteDifference names what a device can notice under one line.
func (p *parser) noteDifference(l Line) {
	switch word := l.Word(); {
	case l.Key == "log_dest" && word == "topic":
		p.differ(l, "nothing is published below $SYS/broker/log; read the node's log instead")
	case l.Key == "bind_interface" && word != loopbackInterface:
		p.differ(l, "unlike in Mosquitto, the listener admits only devices that arrive through "+word+", whichever address they dial; "+
			"if containers or VPN clients need it, remove the line, and name the interface's address, as in `listener 1883 ADDRESS`")
	case l.Key == "message_size_limit" && word != "0":
		p.differ(l, "for a message above message_size_limit, a device of MQTT 5 gets the reason 0x97 instead of 0x95")
	case l.Key == "max_queued_messages" && word != "0":
		p.differ(l, "max_queued_messages only raises the limit of a queue; to lower it, set that key in [mqtt]")
	case l.Key == "max_inflight_bytes" && word != "0":
		p.differ(l, "a device can get more than max_inflight_bytes at once; protect a small one with max_inflight_messages")
	case l.Key == "max_inflight_messages" && word == "0":
		p.differ(l, "a device gets at most 1024 messages before it must acknowledge one; write a number to allow more")
	case l.Key == "max_inflight_messages":
		p.differ(l, "unlike in Mosquitto, max_inflight_messages also binds a device of MQTT 5 that asks for more")
	case l.Key == "allow_duplicate_messages" && (word == "true" || word == "1"):
		p.differ(l, "a device with overlapping subscriptions gets each message only once")
	}
}

// noteDefaults names the defaults that differ. The window stays wide, because a client may acknowledge in batches of more than 20.
func (p *parser) noteDefaults() {
	p.differ(Line{File: p.main}, "unlike in Mosquitto, a device's will is published when a new connection takes over its persistent session; "+
		"docs/reference/mosquitto.md lists the other differences in the protocol")
	if !p.hasWindow {
		p.differ(Line{File: p.main}, "a device can get 1024 messages at once, and Mosquitto sends it 20; "+
			"if small devices have backlogs, add `max_inflight_messages 20`")
	}
}

// warnOfPersistence is for a file that turns persistence off, because its site may count on a restart to forget old commands.
func (p *parser) warnOfPersistence() {
	kept := "retained messages and persistent sessions"
	remedy := "clear a retained command with an empty retained message, or give it a message expiry of MQTT 5"
	if p.config.Limits.RefusesRetained {
		kept = "persistent sessions and their queues"
		remedy = "let the devices use clean sessions, or give commands a message expiry of MQTT 5"
	}
	l := p.persistence
	p.config.Warnings = append(p.config.Warnings, l.Problemf("despite `%s %s`, %s outlast a restart; "+
		"if old commands must not come back, %s; then remove the line", l.Key, l.Word(), kept, remedy))
}

// warnOfUnreachable does not refuse the file, because its other listeners work.
func (p *parser) warnOfUnreachable(l *Listener) {
	if why, remedy := l.Unreachable(); why != "" {
		p.config.Warnings = append(p.config.Warnings, l.Start.Problemf("no device can reach the listener, because %s; %s", why, remedy))
	}
}
