package sitelink

import "strings"

// MaxTraceNameBytes is the length of the longest name that MutedName changes.
const MaxTraceNameBytes = len("Nats-Trace-Dest")

// traceHeaders make a NATS server trace a message. A muted name is as long as the original, so the message keeps its size.
var traceHeaders = []struct{ name, muted string }{
	{"Nats-Trace-Dest", "Nats-Muted-Dest"}, {"Nats-Trace-Only", "Nats-Muted-Only"}, {"traceparent", "Nats-Parent"},
}

// MutedName returns the name under which a header of a site enters the hub.
func MutedName(name string) string {
	for _, h := range traceHeaders {
		if len(name) == len(h.name) && strings.EqualFold(name, h.name) {
			return h.muted
		}
	}
	return name
}

// UnmutedName is the inverse of MutedName, except for the case of the letters.
func UnmutedName(name string) string {
	for _, h := range traceHeaders {
		if name == h.muted {
			return h.name
		}
	}
	return name
}
