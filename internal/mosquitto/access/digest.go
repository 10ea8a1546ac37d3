package access

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mosquitto/openssl"
)

// describe sets Rules.Digest and Rules.Shared. A device must get the same treatment after a failover. But each member may have its own
// addresses, paths, certificate, number of connections and sys_interval, and its own order of the listeners.
func (ld *loader) describe(c *conf.Config) {
	var logins, terms, authorities, revocations []string
	for _, l := range ld.rules.Listeners {
		t := &l.TLS
		logins = append(logins, fmt.Sprint(ld.contentOf(l.PasswordFile), ld.contentOf(l.ACLFile), l.AllowsAnonymous, t.RequiresCertificate))
		terms = append(terms, l.terms())
		if t.RequiresCertificate {
			authorities = append(authorities, ld.contentOf(t.CAFile)+ld.contentOf(t.CAPath))
			revocations = append(revocations, ld.contentOf(t.CRLFile))
		}
	}
	limits := &ld.rules.Limits
	ld.rules.Digest = digestOfSet(logins)
	ld.rules.Shared = map[string]string{
		"the listeners of mqtt.include": digestOfSet(terms),
		"cafile or capath":              digestOfSet(authorities),
		"crlfile":                       digestOfSet(revocations),
		"max_packet_size":               fmt.Sprint(limits.PacketBytes),
		"message_size_limit":            fmt.Sprint(limits.PayloadBytes),
		"max_inflight_messages":         fmt.Sprint(limits.InFlight),
		"max_keepalive":                 fmt.Sprint(limits.KeepAliveSeconds),
		"clientid_prefixes":             digestOfSet([]string{limits.ClientIDPrefix}),
		"strict_patterns":               fmt.Sprint(ld.options.StrictPatterns),
		"queue_qos0_messages":           fmt.Sprint(c.QueuesQoS0),
		"retain_available":              fmt.Sprint(!limits.RefusesRetained),
	}
}

func (l *Listener) terms() string {
	text := fmt.Sprintln(l.IsWebSocket, digestOfSet(l.Origins), slices.Sorted(slices.Values(l.Versions)), l.MaxQoS,
		l.AllowsAnonymous, l.UserIsClientID, l.RefusesEmptyID, l.AutoIDPrefix)
	if t := l.TLSConfig; t != nil {
		text += fmt.Sprintln(t.MinVersion, slices.Sorted(slices.Values(t.CipherSuites)),
			l.TLS.RequiresCertificate, l.TLS.IdentityIsUser, l.TLS.SubjectIsUser)
	}
	if l.trust != nil && l.trust.securityLevel != openssl.DefaultSecurityLevel { // otherwise the text is that of release 1.1
		text += fmt.Sprintln(l.trust.securityLevel)
	}
	return text
}

// contentOf returns a digest of the files that a line names.
func (ld *loader) contentOf(line conf.Line) string {
	var sums []string
	for _, path := range line.Paths {
		sums = append(sums, fmt.Sprint(ld.sums[path]))
	}
	return digestOfSet(sums)
}

func digestOfSet(items []string) string {
	set := slices.Compact(slices.Sorted(slices.Values(items)))
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q", set)))
}
