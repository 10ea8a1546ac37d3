// Package conf parses the mosquitto.conf of Mosquitto 1.6 to 2.1, with the defaults of 2.0. It is pure: the caller reads the files.
//
// Each key is applied, has no meaning for Holdfast, or is refused. keys.go decides which. A key that restricts access is never
// without meaning, and an unknown key might restrict it. The blocks of bridges are handed over unjudged.
package conf

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// LoginPrefix begins the name under which a user of these files acts, and owns sessions. No [[user]] can have such a name.
// A client without a user name has only the prefix.
const LoginPrefix = "mosquitto:"

// OversizedMessage precedes the topic in the report of such a message. Unlike other invalid packets, it ends no connection.
const OversizedMessage = "a message exceeds message_size_limit: "

// Line is one setting. The zero value stands for a setting that is absent.
type Line struct {
	File   string
	Number int
	Key    string
	Value  string // the rest of the line, without the blanks around it
	// Paths has the result of Files.Locate if the key names a file. For a directory of certificates, it has one for each file.
	Paths []string
}

// IsSet reports whether a file has the line.
func (l Line) IsSet() bool { return l.Key != "" }

// Place returns FILE:LINE, or only the file for a default.
func (l Line) Place() string {
	if l.Number == 0 {
		return l.File
	}
	return fmt.Sprintf("%s:%d", l.File, l.Number)
}

// Problemf returns a problem at the place of the line.
func (l Line) Problemf(format string, args ...any) Problem {
	return Problem{File: l.File, Line: l.Number, Text: fmt.Sprintf(format, args...)}
}

// Problem is a mistake in a file, or a setting that Holdfast refuses.
type Problem struct {
	File string
	Line int // 0 for the whole file
	Text string
}

func (p Problem) Error() string { return Line{File: p.File, Number: p.Line}.Place() + ": " + p.Text }

// SharingRemedy is for one of Mosquitto's files that the caller may not read. The path is quoted for a shell.
func SharingRemedy(path string) string {
	return fmt.Sprintf("let the node's account read %s and enter the directories above it; "+
		"for the service, `sudo holdfast check` prints the commands", path)
}

// UnreadableSQLite is the cause and the remedy for data that Mosquitto keeps in SQLite. Mosquitto cannot convert that database.
const UnreadableSQLite = "Holdfast cannot read the retained messages, sessions and queued messages that Mosquitto keeps in SQLite; " +
	"let the devices and bridges empty their queues before you stop Mosquitto, skip the import, " +
	"and then let the devices subscribe and publish their retained messages again"

// Config is a mosquitto.conf with the files of its include_dir.
type Config struct {
	Listeners []Listener
	Bridges   []Bridge
	Limits    Limits
	// Database is the path of mosquitto.db as the file has it, so it may be relative. It is "" without `persistence true`.
	Database string
	// DataDirectory is where persistence_location and persistence_file put the database, or "" if they name none. It may be relative.
	DataDirectory string
	// SQLite is the line that loads the plugin with which Mosquitto 2.1 keeps its data in SQLite. Database is then "".
	SQLite Line
	// SessionExpiry is persistent_client_expiration, or 0.
	SessionExpiry time.Duration
	// QueuedMessages is max_queued_messages if that exceeds Holdfast's lowest default, and otherwise 0.
	QueuedMessages int
	// QueuesQoS0 is queue_qos0_messages.
	QueuesQoS0 bool
	// Files has the paths of the file itself and of all that it names.
	Files []string
	// Unused has the lines without a meaning for Holdfast.
	Unused []Line
	// Differences are the settings under which a device can notice that this is not Mosquitto. Warnings are those that put
	// messages or logins at risk.
	Differences, Warnings []Problem
	// IsLocal says that the file names no port. Listeners then has those of Mosquitto 2.0 on loopback.
	IsLocal bool
}

// Limits hold for all listeners. A zero stands for no limit.
type Limits struct {
	PacketBytes, PayloadBytes int
	Connections               int
	InFlight                  int
	KeepAliveSeconds          int
	ClientIDPrefix            string
	RefusesRetained           bool
	// SystemSeconds is the interval of the topics below $SYS. With 0 there are none.
	SystemSeconds int
}

// Bridge is a block `connection NAME`.
type Bridge struct {
	Name  string
	Start Line   // the line with the key connection
	Lines []Line // the keys for bridges that follow it, in order
}

// Listener is one port.
type Listener struct {
	Start Line // the line that has begun it
	Socket
	// IsOptional says that the machine may lack the address.
	IsOptional  bool
	IsWebSocket bool
	Origins     []string // that a browser may have; empty for all
	Versions    []int    // the protocol levels that it accepts; empty for all

	MaxConnections int // 0 for no limit
	MaxQoS         int
	UserIsClientID bool

	TLS TLS
	Security
}

// Socket says where a listener listens.
type Socket struct {
	Network   string // tcp, tcp4 or tcp6
	Host      string // "" for all addresses
	Port      int
	Interface string // "" for all
}

// Address returns HOST:PORT.
func (s Socket) Address() string {
	if strings.Contains(s.Host, ":") {
		return fmt.Sprintf("[%s]:%d", s.Host, s.Port)
	}
	return fmt.Sprintf("%s:%d", s.Host, s.Port)
}

// Family returns the Network, narrowed by the Host. In Mosquitto, 0.0.0.0 admits no client of IPv6, and :: none of IPv4.
func (s Socket) Family() string {
	switch {
	case strings.Contains(s.Host, ":"):
		return "tcp6"
	case s.Host != "" && strings.Trim(s.Host, "0123456789.") == "":
		return "tcp4"
	}
	return s.Network
}

// TLS is in use if Certificate is set.
type TLS struct {
	Certificate, Key, CAFile, CAPath, CRLFile Line
	Version, Ciphers                          Line

	RequiresCertificate           bool
	IdentityIsUser, SubjectIsUser bool
}

// Security has the settings that per_listener_settings concerns.
type Security struct {
	PasswordFile, ACLFile Line
	AllowsAnonymous       bool
	RefusesEmptyID        bool
	AutoIDPrefix          string // "" for the default
}

// RestrictsAccess reports whether a listener keeps somebody from a topic, by a login, an ACL or its address.
func (c *Config) RestrictsAccess() bool {
	return c.Limits.ClientIDPrefix != "" || slices.ContainsFunc(c.Listeners, func(l Listener) bool {
		isBound := l.Interface != "" || (l.Host != "" && l.Host != "0.0.0.0" && l.Host != "::")
		return isBound || !l.AllowsAnonymous || l.ACLFile.IsSet() || l.TLS.RequiresCertificate
	})
}
