// Package bridgeconf turns the tables [[mqtt.bridge]] and Mosquitto's blocks `connection` into the settings of bridges. It reads
// the files that they name, and dials nothing. No remark quotes a password.
package bridgeconf

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/host/usertext"
	"holdfast/internal/mosquitto/conf"
	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/bridge/bridgedial"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
)

// Table is one [[mqtt.bridge]]. docs/operate/bridges.md describes its keys. Zero stands for the default.
type Table struct {
	Name      string   `toml:"name"`
	Account   string   `toml:"account"`
	Addresses []string `toml:"addresses"`

	Out          []string `toml:"out"`
	In           []string `toml:"in"`
	LocalPrefix  string   `toml:"local_prefix"`
	RemotePrefix string   `toml:"remote_prefix"`
	Topics       []string `toml:"topics"`
	StateTopic   string   `toml:"state_topic"`
	NoRetain     bool     `toml:"no_retain"`

	ClientID     string `toml:"client_id"`
	User         string `toml:"user"`
	PasswordFile string `toml:"password_file" kind:"path"`
	NoTLS        bool   `toml:"no_tls"`
	CA           string `toml:"ca" kind:"path"`
	Cert         string `toml:"cert" kind:"path"`
	Key          string `toml:"key" kind:"path"`
	ALPN         string `toml:"alpn"`

	Protocol      string        `toml:"protocol"`
	TryPrivate    bool          `toml:"try_private"`
	SessionExpiry time.Duration `toml:"session_expiry"`
	KeepAlive     time.Duration `toml:"keep_alive"`
	AckTimeout    time.Duration `toml:"ack_timeout"`
	MaxPerSecond  int           `toml:"max_messages_per_s"`
	MaxInFlight   int           `toml:"max_in_flight"`
	MaxInFlightKB int           `toml:"max_in_flight_kb"`
	MaxPacketKB   int           `toml:"max_packet_kb"`

	Resubscribe    bool `toml:"resubscribe"`
	ResendRetained bool `toml:"resend_retained"`
	FailBack       bool `toml:"fail_back"`
}

// Bridge lacks Settings.Dial, and has the account as it was written. It is incomplete if a remark is an Error.
type Bridge struct {
	bridge.Settings
	TLS       *tls.Config           // nil for plain TCP
	BlockRule *bridgedial.BlockRule // nil unless a block has TLS
	Start     Place
	Remarks   []Remark
	Mistakes  []natsmap.Mistake // the filters with a wildcard of NATS; each has a remark too

	inputs []any // all that the settings follow from

	queuesQoS0 bool      // its file has queue_qos0_messages
	cleanLine  conf.Line // is set if its block asks for no backlog
}

// Place is a key of a Table, or a line of Mosquitto's files. The zero value is the whole Table.
type Place struct {
	Key  string
	File string
	Line int
}

// Severity says how much a Remark matters.
type Severity int

// The severities.
const (
	Note    Severity = iota
	Warning          // messages are at risk
	Error
)

// Remark is something that the operator has to know or to correct.
type Remark struct {
	Place
	Severity Severity
	Text     string
}

func (b *Bridge) remark(severity Severity, at Place, format string, args ...any) {
	text := fmt.Sprintf("bridge %q: ", b.Name) + fmt.Sprintf(format, args...)
	b.Remarks = append(b.Remarks, Remark{Place: at, Severity: severity, Text: text})
}

// Reader reads a file.
type Reader func(path string) ([]byte, error)

// FromTable takes the Reader for the files with a secret.
func FromTable(t *Table, readSecret Reader) *Bridge {
	b := &Bridge{Settings: bridge.Defaults(t.Name), inputs: []any{*t}}
	b.Account = t.Account
	b.RemoteID = t.ClientID
	b.User = t.User
	b.StateTopic = t.StateTopic
	b.NoRetain = t.NoRetain
	b.TryPrivate = t.TryPrivate
	b.Resubscribes = t.Resubscribe
	b.ResendsRetained = t.ResendRetained
	b.FailsBack = t.FailBack
	b.takeLimits(t)
	b.takeTopics(t)
	switch t.Protocol {
	case "", "5", "5.0":
	case "3.1.1":
		b.Version = packet.V311
	default:
		b.remark(Error, Place{Key: "protocol"}, `protocol must be "5" or "3.1.1"`)
	}
	if t.PasswordFile != "" {
		at := Place{Key: "password_file"}
		b.Password = strings.TrimRight(string(b.read(at, t.PasswordFile, readSecret)), "\r\n")
	}
	port := "1883"
	if !t.NoTLS {
		port = "8883"
		b.TLS = &tls.Config{NextProtos: strings.Fields(t.ALPN)}
		if t.CA != "" {
			b.trust(Place{Key: "ca"}, t.CA, os.ReadFile)
		}
		b.identify(file{Place{Key: "cert"}, t.Cert, os.ReadFile}, file{Place{Key: "key"}, t.Key, readSecret})
	} else if t.CA+t.Cert+t.Key+t.ALPN != "" {
		b.remark(Error, Place{Key: "no_tls"}, "ca, cert, key and alpn need TLS; remove them, or no_tls")
	}
	for _, address := range t.Addresses {
		b.addAddress(Place{Key: "addresses"}, address, port)
	}
	b.finish()
	return b
}

func (b *Bridge) takeLimits(t *Table) {
	b.PerSecond = t.MaxPerSecond
	b.PacketBytes = t.MaxPacketKB << 10
	b.InFlight = min(cmp.Or(t.MaxInFlight, b.InFlight), bridge.MaxInFlight)
	b.InFlightBytes = cmp.Or(t.MaxInFlightKB<<10, b.InFlightBytes)
	b.KeepAlive = cmp.Or(t.KeepAlive, b.KeepAlive).Truncate(time.Second)
	b.AckTimeout = cmp.Or(t.AckTimeout, b.AckTimeout)
	if t.SessionExpiry > 0 {
		b.SessionSeconds = uint32(min(max(t.SessionExpiry/time.Second, 1), math.MaxUint32))
	}
	if b.KeepAlive < time.Second || b.KeepAlive > 18*time.Hour {
		b.remark(Error, Place{Key: "keep_alive"}, `keep_alive must be from "1s" to "18h"`)
	}
	if b.AckTimeout < time.Second {
		b.remark(Error, Place{Key: "ack_timeout"}, `ack_timeout must be at least "1s"`)
	}
}

func (b *Bridge) takeTopics(t *Table) {
	usual := topicLine{direction: "out", qos: 1, local: t.LocalPrefix, remote: t.RemotePrefix}
	for _, line := range t.Topics { // first, because they are the exceptions
		b.parseTopic(Place{Key: "topics"}, line, usual)
	}
	for _, filter := range t.Out {
		b.addTopic(Place{Key: "out"}, filter, usual)
	}
	usual.direction = "in"
	for _, filter := range t.In {
		b.addTopic(Place{Key: "in"}, filter, usual)
	}
}

func (b *Bridge) addAddress(at Place, address, defaultPort string) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host, port = strings.Trim(address, "[]"), defaultPort
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 || host == "" || strings.ContainsAny(host, "/@ ,") { // a URL may have a password, so it is not quoted
		b.remark(Error, at, "an address must be HOST or HOST:PORT, without a scheme or a login")
	}
	b.Addresses = append(b.Addresses, net.JoinHostPort(host, port))
}

// read returns nil after a remark.
func (b *Bridge) read(at Place, path string, read Reader) []byte {
	content, err := read(path)
	if err == nil && len(content) == 0 {
		err = fmt.Errorf("%s is empty", path)
	}
	if err != nil {
		b.remark(Error, at, "%s: %v", at.Key, err)
		return nil
	}
	b.inputs = append(b.inputs, sha256.Sum256(content))
	return []byte(usertext.Decode(content))
}

// trust returns the certificates that it has added to RootCAs. It skips those that Go cannot parse.
func (b *Bridge) trust(at Place, path string, read Reader) (added []*x509.Certificate) {
	if b.TLS.RootCAs == nil {
		b.TLS.RootCAs = x509.NewCertPool()
	}
	content := b.read(at, path, read)
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		authority, err := x509.ParseCertificate(block.Bytes)
		if err == nil && block.Type == "CERTIFICATE" && len(block.Headers) == 0 {
			b.TLS.RootCAs.AddCert(authority)
			added = append(added, authority)
		}
	}
	if content != nil && added == nil {
		b.remark(Error, at, "%s has no certificate in PEM", path)
	}
	return added
}

type file struct {
	at   Place
	path string // "" if it is not set
	read Reader
}

func (b *Bridge) identify(cert, key file) {
	if (cert.path == "") != (key.path == "") {
		b.remark(Error, b.Start, "a client certificate needs both its file and that of its key")
	}
	if cert.path == "" || key.path == "" {
		return
	}
	certText, keyText := b.read(cert.at, cert.path, cert.read), b.read(key.at, key.path, key.read)
	pair, err := tls.X509KeyPair(certText, keyText)
	if err != nil && certText != nil && keyText != nil {
		b.remark(Error, cert.at, "load %s with %s: %v", cert.path, key.path, err)
	}
	for _, der := range pair.Certificate {
		link, err := x509.ParseCertificate(der)
		if err == nil && (b.CertificateEnd.IsZero() || link.NotAfter.Before(b.CertificateEnd)) {
			b.CertificateEnd = link.NotAfter
		}
	}
	// With the field Certificates, Go would withhold one whose issuer the far side does not name.
	b.TLS.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
}

// finish checks what depends on several keys.
func (b *Bridge) finish() {
	const maxNameBytes = 200
	isOld := b.Version < packet.V5
	isSendable := func(text string) bool { return len(text) <= math.MaxUint16 && packet.IsClientID([]byte(text)) }
	switch {
	case b.Name == "" || len(b.Name) > maxNameBytes || !isSendable(b.Name):
		b.remark(Error, b.Start, "it needs a name of at most %d bytes, under which its backlog is kept", maxNameBytes)
	case len(b.Addresses) == 0:
		b.remark(Error, b.Start, "it needs the addresses of the far broker")
	case len(b.In)+len(b.Out) == 0:
		b.remark(Error, b.Start, "it needs a topic that goes out or comes in")
	case !isSendable(b.RemoteID) || !isSendable(b.User) || len(b.Password) > math.MaxUint16:
		b.remark(Error, b.Start, "its client ID, user or password is too long, or has a control character")
	case b.StateTopic != "" && (!isSendable(b.StateTopic) || !packet.IsTopicName([]byte(b.StateTopic))):
		b.remark(Error, b.Start, "the topic of its state must have no wildcard")
	case isOld && b.Password != "" && b.User == "":
		b.remark(Error, b.Start, "below MQTT 5, a password needs a user")
	case isOld && len(b.Out) > 0:
		b.remark(Warning, b.Start, "below MQTT 5, a broker may acknowledge a message that it denies or finds too large, "+
			"as Mosquitto does; use MQTT 5 if the far side has it")
	}
	if isOld && !b.TryPrivate && bridge.MayEcho(&b.BridgeDefinition) {
		severity := Error
		if b.IsBlock { // it runs with Mosquitto, which gets the same echoes
			severity = Warning
		}
		b.remark(severity, b.Start, "a topic goes out and comes in, so the far side would send each message back once; "+
			"use MQTT 5 or try_private, or separate the topics")
	}
	b.Digest = sha256.Sum256(fmt.Appendf(nil, "%#v", b.inputs))
}
