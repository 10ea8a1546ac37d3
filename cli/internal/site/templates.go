package site

import (
	"fmt"
	"strings"

	"holdfast/internal/host/unit"
	"holdfast/node/config"
)

// storeFor keeps the stores of a trial on one machine apart.
func storeFor(local bool) string {
	if local {
		return "data"
	}
	return unit.StateDirectory
}

const avoidLeading = "# This member leads only while no other member can.\navoid_leading = true\n"

// plainConfiguration returns the holdfast.toml of a member that shares no file.
func (l *Layout) plainConfiguration(self Planned) []byte {
	text := fmt.Appendf(nil, `# Written by holdfast init. config.example.toml describes every key.
name = %q
store = %q
%s
[nats]
listen = %q
# Accounts, users and TLS, in nats-server's syntax. Until it has a user, clients need no password.
include = %q

[monitor]
listen = %q

[cluster]
name = %q
secret_file = %q
`, self.Name, storeFor(l.Local), l.storage.topKeys(), self.Clients(), NATSFile, self.Monitor(), l.Cluster, SecretFile)
	if self.avoids {
		text = append(text, avoidLeading...)
	}
	for _, m := range l.Members {
		text = fmt.Appendf(text, "\n[[cluster.member]]\nname = %q\nmesh = %q\nroutes = %q\n", m.Name, m.Mesh(), m.Routes())
	}
	return append(text, l.storage.table(l.ArchiveDir(self))...)
}

const plainNATS = `# Accounts, users and TLS for clients, in nats-server's syntax. Keep them the same on all members.
# Until this file has a user, clients need no password. After a change, reload each node.
#
# authorization { user: app, password: "a long random text" }
`

// secureConfiguration returns the holdfast.toml of a member that includes site.toml. It names no address of the
// machine, so it stays valid for a replacement.
func secureConfiguration(self Planned, local bool) []byte {
	text := fmt.Appendf(nil, `# This member's own settings. config.example.toml describes every key.
name = %q
store = %q
# The members, users and streams.
include = [%q]

[nats]
listen = %q
tls = { cert = %q, key = %q }

# The console and the HTTP API, for the same users as NATS. "" turns them off.
[http]
listen = %q

[monitor]
listen = %q
`, self.Name, storeFor(local), SharedFile, self.Clients(), CertFile, KeyFile, self.Console(), self.Monitor())
	if self.avoids {
		text = append(text, "\n[cluster]\n"+avoidLeading...)
	}
	return text
}

// sharedConfiguration returns site.toml up to its users.
func (l *Layout) sharedConfiguration() string {
	text := "# What all members share. Each member's holdfast.toml includes this file.\n# config.example.toml describes every key.\n"
	if l.hub != nil {
		text += fmt.Sprintf("\n# The hub's invitation. Replace that file when the hub writes another.\ninclude = [%q]\n", HubFile)
	}
	if keys := l.storage.topKeys(); keys != "" {
		text += "\n" + keys
	}
	text += fmt.Sprintf(`
[nats]
include = %q

[cluster]
name = %q
secret_file = %q
# Add a line for a new member. Change the host for a machine that replaces another.
member = [
`, NATSFile, l.Cluster, SecretFile)
	for _, m := range l.Members {
		if m.offset == 0 {
			text += fmt.Sprintf("  { name = %q, host = %q },\n", m.Name, m.host)
		} else {
			text += fmt.Sprintf("  { name = %q, mesh = %q, routes = %q },\n", m.Name, m.Mesh(), m.Routes())
		}
	}
	text += "]\n"
	if l.Tunnel {
		text += "\n# The hub's administrators can reach the members' ssh ports. Remove the table to end that.\n[tunnel]\nssh_port = 22\n"
	}
	return text + l.sharedMQTT() + l.sharedArchive()
}

// The accounts have names from the start, so that a later hub moves no streams.
const secureNATS = `# Settings of the NATS server for all members, in its own syntax. The users are in site.toml.
accounts {
  APP { jetstream: enabled }
  SYS {}
}
system_account: SYS
`

// firstUser is a user of a new site.
type firstUser struct {
	config.User
	comment  string
	password string
}

func firstUsers() []firstUser {
	all, every := []string{">"}, []string{"*"}
	return []firstUser{
		{
			comment: "# An application. It may use every subject, stream and key-value bucket, but not create or delete\n" +
				"# streams. `holdfast user add` adds users with fewer rights.",
			User: config.User{Name: "app", Account: "APP", Publish: all, Subscribe: all, Consume: []string{"*/*"}, Read: every, WriteBuckets: every},
		},
		{comment: "# It may do everything with the streams.", User: config.User{Name: "admin", Account: "APP", Admin: true}},
		{comment: "# For `nats server` commands.", User: config.User{Name: "sys", Account: "SYS", Admin: true}},
	}
}

// streams returns the end of site.toml. It declares the streams that a hub collects, so that the site works at once.
func (l *Layout) streams() (text string) {
	if l.hub == nil || len(l.hub.Sends) == 0 {
		return exampleStream
	}
	for _, sent := range l.hub.Sends {
		subjects := sent.Filter
		if len(subjects) == 0 {
			subjects = []string{strings.ToLower(sent.Stream) + ".>"}
		}
		text += fmt.Sprintf("\n# The hub collects this stream. Give it a limit that covers the longest outage of the line.\n[[stream]]\nname = %s\nsubjects = %s\n#max_age = \"30d\"\n",
			plainJSON(sent.Stream), plainJSON(subjects))
	}
	return text
}

const exampleStream = `
# Streams, consumers and buckets; see docs/operate/definitions.md.
#[[stream]]
#name = "ORDERS"
#subjects = ["orders.>"]
#max_age = "30d"
`
