package permit

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/sites/sitelink"
)

// This file is about the permissions that were written for nats-server: those of nats.conf, of a JWT and of an auth callout.
// Their authors need not know Holdfast's own requests, so a wildcard or the lack of a denial does not open those.

// OwnDenials returns the denials that such permissions, which may be nil, lack. A user with any publish permission may use a
// group of ownAPI only if one of its allowances lies within that group.
func OwnDenials(p *server.Permissions) (publish, subscribe []string) {
	if p == nil {
		return nil, nil
	}
	publishing, subscribing := valueOf(p.Publish), valueOf(p.Subscribe)
	if publishing.Allow == nil && len(publishing.Deny) == 0 && p.Response == nil {
		return nil, nil
	}
	for _, subject := range ownAPI {
		group := withDomains(subject)
		if !liesWithin(publishing.Allow, group...) {
			publish = append(publish, openOf(publishing, group...)...)
		}
	}
	if !liesWithin(slices.Concat(publishing.Allow, subscribing.Allow), sitelink.AllTunnels) {
		subscribe = openOf(subscribing, sitelink.AllTunnels)
	}
	return publish, subscribe
}

// withDomains adds the subject under which a request of the API reaches another cluster.
func withDomains(subject string) []string {
	if rest, isOfAPI := strings.CutPrefix(subject, api); isOfAPI {
		return []string{subject, "$JS.*.API." + rest}
	}
	return []string{subject}
}

func valueOf(p *server.SubjectPermission) server.SubjectPermission {
	if p == nil {
		return server.SubjectPermission{}
	}
	return *p
}

// liesWithin reports whether one of the filters covers one of a permission's entries.
func liesWithin(entries []string, filters ...string) bool {
	for _, entry := range entries {
		subject, _ := cutQueue(entry)
		if slices.ContainsFunc(filters, func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) }) {
			return true
		}
	}
	return false
}

// openOf returns those of some filters that a permission may allow in part. The server copies each denial for each client,
// so a needless one would cost memory.
func openOf(p server.SubjectPermission, filters ...string) (open []string) {
	for _, filter := range filters {
		reaches := func(entry string) bool {
			subject, _ := cutQueue(entry)
			return server.SubjectsCollide(subject, filter)
		}
		covers := func(entry string) bool {
			subject, queue := cutQueue(entry)
			return queue == "" && server.SubjectMatchesFilter(filter, subject)
		}
		if (len(p.Allow) == 0 || slices.ContainsFunc(p.Allow, reaches)) && !slices.ContainsFunc(p.Deny, covers) {
			open = append(open, filter)
		}
	}
	return open
}

// cutQueue splits an entry of a permission. The queue group keeps the space before it, and may be "".
func cutQueue(entry string) (subject, queue string) {
	if at := strings.IndexAny(entry, " \t"); at >= 0 {
		return entry[:at], entry[at:]
	}
	return entry, ""
}

// WithTopics returns denials, and the subjects of those that are spelled as MQTT topics. It does not change its argument.
func WithTopics(denials []string) []string {
	all := slices.Clip(denials)
	for _, entry := range denials {
		written, queue := cutQueue(entry)
		for _, subject := range natsmap.MeantByDenial(written) {
			all = append(all, subject+queue)
		}
	}
	return all
}

// Complete returns the permissions of a user of nats.conf with WithTopics and OwnDenials. They may be nil. It does not change
// its argument, which several users may share.
func Complete(written *server.Permissions) *server.Permissions {
	if written == nil {
		return nil
	}
	publish, subscribe := OwnDenials(written)
	return &server.Permissions{
		Publish: withDenials(written.Publish, publish), Subscribe: withDenials(written.Subscribe, subscribe), Response: written.Response,
	}
}

func withDenials(written *server.SubjectPermission, further []string) *server.SubjectPermission {
	if written == nil && len(further) == 0 {
		return nil
	}
	p := valueOf(written)
	p.Deny = append(WithTopics(p.Deny), further...)
	return &p
}
