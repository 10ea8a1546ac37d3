package config

import (
	"regexp"
	"strings"
)

// natsKeys are common top-level keys of a nats-server configuration.
const natsKeys = `(?:accounts|authorization|client_advertise|debug|gateway|host|http|http_port|https|https_port|include|jetstream|` +
	`leafnodes|leaf|listen|log_file|mappings|max_connections|max_payload|monitor_port|mqtt|net|no_auth_user|operator|pid_file|port|` +
	`resolver|server_name|system_account|tls|trace|websocket|write_deadline)`

var (
	natsKey       = regexp.MustCompile(`^` + natsKeys + `$`)
	natsStatement = regexp.MustCompile(`(?im)^[\s{]*"?(?:` + natsKeys + `"?(?:[\s:={]|$)|cluster"?\s*:?\s*\{)`)
	tableHeader   = regexp.MustCompile(`(?m)^\s*\[+\s*[\w.]+\s*(?:\]|$)`)
	bareValue     = regexp.MustCompile(`^\s*([\w.-]+)\s*=\s*([\w~$/.][^"'#]*?)\s*(?:#.*)?$`)
)

const (
	natsFileHint = "this looks like a nats-server configuration, but --config takes a TOML file; " +
		`write one with nats.include = "FILE" to use this file's accounts, users and TLS settings`
	natsKeyHint = "; it is a nats-server setting: addresses go under [nats] and [monitor], and the rest into the file that nats.include names"
)

// explainSyntax improves the parser's message about a line of a text that is not TOML.
func explainSyntax(text string, line int, message string) string {
	if natsStatement.MatchString(text) && !tableHeader.MatchString(text) {
		return natsFileHint
	}
	lines := strings.Split(text, "\n")
	if line < 1 || line > len(lines) {
		return message
	}
	switch match := bareValue.FindStringSubmatch(lines[line-1]); {
	case strings.Contains(message, "already"):
	case strings.ContainsAny(lines[line-1], "“”„‘’"):
		return message + `; use straight quotes (")`
	case match != nil:
		return message + "; text needs quotes: " + match[1] + ` = "` + match[2] + `"`
	}
	return message
}
