package wire

import (
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/sites/sitelink"
)

// A message that a hub collects from a site is only data. A field keeps its name only if that name belongs to an
// application. No name of NATS or Holdfast passes, so the headers of their later releases are covered too.

const (
	// malformedLine has a line that is no field, or whose name the parsers may read differently.
	malformedLine = natsheader.CollectedPrefix + "Malformed"
	// qosField has the QoS with which a device has published the message.
	qosField = "Nmqtt-Pub"
	// OperationHeader marks the message that deletes a key.
	OperationHeader = "KV-Operation"
)

var (
	// systemPrefixes begin the names of NATS, Holdfast, buckets, MQTT, NATS Streaming, and tracing in the format B3.
	systemPrefixes = []string{"Nats-", "Holdfast-", "KV-", "Nmqtt-", "Stan-", "X-B3-"}
	// systemNames have no such prefix. The server traces for them.
	systemNames = []string{"traceparent", "B3", "Uber-Trace-Id"}
)

// Collected describes a message that a site has delivered to its hub.
type Collected struct {
	Site string
	Date int64 // at which the site has stored it, in nanoseconds since 1970
	// OfBucket says that the hub's table collects a bucket, whose data includes the deletion of a key.
	OfBucket bool
	// IsEmpty says that the message has no payload. With the field Status, clients would take it for a status of the server.
	IsEmpty bool
}

// AppendCollected appends the header with which a hub stores a message of a site, without the empty line that ends it.
// The header has the time at which the first cluster stored the message. It lacks a device's QoS, so that a small reading
// does not grow.
func AppendCollected(dst, header []byte, c Collected) []byte {
	unixMillis, wasCollected := natsheader.ClaimedTime(header) // the site may be a hub itself
	if !wasCollected {
		unixMillis = max(c.Date, 0) / int64(time.Millisecond)
	}
	dst = AppendLine(append(dst, HeaderLine...), natsheader.Site, c.Site)
	dst = AppendNumberLine(dst, natsheader.Time, uint64(unixMillis))
	for s := natsheader.Scan(header); s.NextLine(); {
		name := sitelink.UnmutedName(string(s.Name()))
		if !s.IsField() || !natsheader.IsToken(name) {
			dst = AppendLine(dst, malformedLine, s.Line())
			continue
		}
		if name == natsheader.Time || name == qosField {
			continue
		}
		isStatus := c.IsEmpty && strings.EqualFold(name, "Status")
		passes := (isOfApplication(name) && !isStatus) || (c.OfBucket && name == OperationHeader)
		if !passes {
			dst = append(dst, natsheader.CollectedPrefix...)
		}
		dst = AppendLine(dst, name, s.Value())
	}
	// The marker of an expired key has only its reason, which is renamed. Clients would take it for an empty value.
	if c.OfBucket && natsheader.Index(header, server.JSMarkerReason) >= 0 && natsheader.Index(header, OperationHeader) < 0 {
		dst = AppendLine(dst, OperationHeader, "PURGE")
	}
	return dst
}

// isOfApplication ignores case, as some clients do.
func isOfApplication(name string) bool {
	is := func(other string) bool { return strings.EqualFold(name, other) }
	begins := func(prefix string) bool { return strings.EqualFold(name[:min(len(name), len(prefix))], prefix) }
	return !slices.ContainsFunc(systemNames, is) && !slices.ContainsFunc(systemPrefixes, begins)
}
