package sitelink

import (
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitereport"
)

const (
	// ReportStreamName names the stream that keeps the last report of each member of each site.
	ReportStreamName = "HOLDFAST_FLEET"
	// InvitedKey is in the metadata of that stream. Its value has the invited sites, with spaces between them.
	InvitedKey = "holdfast.invited"
	// MaxSites is the most sites of one hub.
	MaxSites = 2000
	// MaxReports bounds the reports in the stream.
	MaxReports = MaxSites * 10
	// SlotsPerSite bounds the reports of one site. The stream keeps a report under PREFIX.SITE.SLOT, where the slot is
	// a hash of the member's name. So one site takes at most 2 MiB, however many names it uses. Names that differ in
	// one character never share a slot.
	SlotsPerSite = 128
)

// ReportStream returns the stream for the reports below a subject.
func ReportStream(prefix string) *server.StreamConfig {
	config := &server.StreamConfig{
		Name: ReportStreamName, Description: "The last report of each member of each site, for holdfast fleet",
		// A NATS server does not announce PREFIX.*.* to a leaf node whose permission is PREFIX.SITE.*.
		Subjects: []string{prefix + ".>"},
		SubjectTransform: &server.SubjectTransformConfig{
			Source: prefix + ".*.*", Destination: fmt.Sprintf("%s.{{wildcard(1)}}.{{partition(%d,2)}}", prefix, SlotsPerSite),
		},
		Storage: server.FileStorage, MaxMsgsPer: 1, MaxMsgSize: sitereport.MaxBytes,
		MaxMsgs: MaxReports, MaxBytes: 64 << 20, Discard: server.DiscardNew, // a site that invents names must not evict the others
	}
	if prefix != sitereport.DefaultPrefix {
		config.Name += "_" + strings.ReplaceAll(prefix, ".", "_")
	}
	return config
}
