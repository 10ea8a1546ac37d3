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
	// mosquittoStatement matches the common lines of a mosquitto.conf that no nats-server configuration has.
	mosquittoStatement = regexp.MustCompile(`(?m)^\s*(?:acl_file|allow_anonymous|connection|include_dir|listener|log_dest|password_file|persistence\w*) +[^=\s]`)

	tableHeader = regexp.MustCompile(`(?m)^\s*\[+\s*[\w.]+\s*(?:\]|$)`)
	bareValue   = regexp.MustCompile(`^\s*([\w.-]+)\s*=\s*([\w~$/.][^"'#]*?)\s*(?:#.*)?$`)

	capitalBool    = regexp.MustCompile(`([\w.-]+)\s*=\s*(True|False|TRUE|FALSE)\s*(?:[,}#]|$)`)
	groupedNumber  = regexp.MustCompile(`([\w.-]+)\s*=\s*(\d{1,3}(?:[,.' ]\d{3})+)\s*(?:[,}#]|$)`)
	groupSeparator = regexp.MustCompile(`\D`)
	jsonLine       = regexp.MustCompile(`^\s*\[?\s*\{\s*$|(?:^|[{,])\s*"[^"]*"\s*:`)
)

const (
	natsFileHint = "this looks like a nats-server configuration, but --config takes a TOML file; " +
		`write one with nats.include = "FILE" to use this file's accounts, users and TLS settings`
	mosquittoFileHint = "this looks like a mosquitto.conf, but --config takes a TOML file; " +
		`use --mosquitto FILE instead, or write a TOML file with mqtt.include = "FILE"`
	jsonHint = `this looks like JSON, but the file is TOML: write key = value in place of "key": value, and durations with a unit, as in "30d"; ` +
		"`holdfast definitions` prints the streams of a running cluster in this form"
	natsKeyHint = "; it is a nats-server setting: addresses go under [nats] and [monitor], and the rest into the file that nats.include names"
)

// explainSyntax improves the parser's message about a line of a text that is not TOML.
func explainSyntax(text string, line int, message string) string {
	if mosquittoStatement.MatchString(text) && !tableHeader.MatchString(text) {
		return mosquittoFileHint
	}
	if natsStatement.MatchString(text) && !tableHeader.MatchString(text) {
		return natsFileHint
	}
	lines := strings.Split(text, "\n")
	if line < 1 || line > len(lines) {
		return message
	}
	wrong := lines[line-1]
	boolean, number, bare := capitalBool.FindStringSubmatch(wrong), groupedNumber.FindStringSubmatch(wrong), bareValue.FindStringSubmatch(wrong)
	switch {
	case strings.Contains(message, "already"):
	case strings.ContainsAny(wrong, "“”„‘’"):
		return message + `; use straight quotes (")`
	case jsonLine.MatchString(wrong):
		return jsonHint
	case boolean != nil:
		return message + "; write it in lower case: " + boolean[1] + " = " + strings.ToLower(boolean[2])
	case number != nil:
		return message + "; only _ can separate digits: " + number[1] + " = " + groupSeparator.ReplaceAllString(number[2], "_")
	case bare != nil:
		return message + "; text needs quotes: " + bare[1] + ` = "` + bare[2] + `"`
	}
	return message
}
