package wire

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/internal/sites/sitelink"
)

// A message that a hub collects from a site is only data. A field keeps its name only if that name belongs to an
// application. No name of NATS or Holdfast passes, so the headers of their later releases are covered too.

const (
	// renamedPrefix goes before the name of any other field.
	renamedPrefix = sitelink.SiteHeader + "-"
	// malformedLine has a line that is no field, or whose name the parsers may read differently.
	malformedLine = renamedPrefix + "Malformed"
	// OperationHeader marks the message that deletes a key.
	OperationHeader = "KV-Operation"
)

var (
	// systemPrefixes begin the names of NATS, Holdfast, buckets, MQTT, NATS Streaming, and tracing in the format B3.
	systemPrefixes = []string{"Nats-", "Holdfast-", "KV-", "Nmqtt-", "Stan-", "X-B3-"}
	// systemNames have no such prefix. The server traces for them.
	systemNames = []string{"traceparent", "B3", "Uber-Trace-Id"}
)

// AppendCollected appends the header with which a hub stores a message of a site, without the empty line that ends it.
// ofBucket says that the hub's table collects a bucket, whose data includes the deletion of a key. Clients take
// a message without a payload for a status of the server if it has the field Status, so isEmpty renames that too.
func AppendCollected(dst, header []byte, site string, ofBucket, isEmpty bool) []byte {
	dst = AppendLine(append(dst, HeaderLine...), sitelink.SiteHeader, site)
	for s := natsheader.Scan(header); s.NextLine(); {
		name := sitelink.UnmutedName(string(s.Name()))
		if !s.IsField() || !natsheader.IsToken(name) {
			dst = AppendLine(dst, malformedLine, s.Line())
			continue
		}
		isStatus := isEmpty && strings.EqualFold(name, "Status")
		passes := (isOfApplication(name) && !isStatus) || (ofBucket && name == OperationHeader)
		if !passes {
			dst = append(dst, renamedPrefix...)
		}
		dst = AppendLine(dst, name, s.Value())
	}
	// The marker of an expired key has only its reason, which is renamed. Clients would take it for an empty value.
	if ofBucket && natsheader.Index(header, server.JSMarkerReason) >= 0 && natsheader.Index(header, OperationHeader) < 0 {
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
