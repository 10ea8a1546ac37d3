package config

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/host/mounts"
	"holdfast/node/serving/definition"
)

// Defaults of keys that are left out.
const (
	DefaultName    = "n1" // with no member list
	DefaultStore   = "holdfast-data"
	DefaultListen  = "127.0.0.1:4222"
	DefaultMonitor = "127.0.0.1:8222"
	DefaultCluster = "holdfast" // with no member list

	// The ports of a member whose entry has only a host.
	DefaultMeshPort   = 7422
	DefaultRoutesPort = 6222

	DefaultScrubMBPerSecond = 8
	DefaultQuarantineStores = 4
	DefaultQuarantineMB     = 1024
)

// Values of Cluster.WhenMajorityLost.
const (
	Continue = "continue"
	Wait     = "wait"
)

// Config is the configuration of one node. Its fields are the keys of the file. A field's "kind"
// tag says how its value is read; see decoder.value.
type Config struct {
	Name  string `toml:"name"`
	Store string `toml:"store" kind:"path"`
	// StoreKeyFile holds the key that encrypts the store. Empty: the store is not encrypted.
	StoreKeyFile string `toml:"store_key_file" kind:"path"`
	// PreviousStoreKeyFile holds a key with which a start reads the store, to write it again for StoreKeyFile.
	PreviousStoreKeyFile string `toml:"previous_store_key_file" kind:"path"`
	// BackupRecipientsFile holds the public keys for which `holdfast backup` and Archive.URL are encrypted.
	BackupRecipientsFile string `toml:"backup_recipients_file" kind:"path"`
	// StoreLimitMB bounds the store's file; 1 MB: 2^20 bytes. Zero: the disk does.
	StoreLimitMB int `toml:"store_limit_mb" kind:"mb"`
	// RAMDiskMB is the size of the tmpfs that `holdfast deploy` mounts on Store. Zero: none.
	// The node only warns if Store has no such RAM disk.
	RAMDiskMB int `toml:"ram_disk_mb" kind:"mb"`
	// RecordDir holds the member's record. Empty: see Config.RecordFile.
	RecordDir string `toml:"record_dir" kind:"path"`
	// OverlayLasts is the operator's word that an overlay file system keeps the writes to Store and Archive.Dir.
	OverlayLasts bool `toml:"overlay_lasts"`
	// ScrubMBPerSecond is how fast the store is read in the background to find
	// damage; 1 MB: 2^20 bytes.
	ScrubMBPerSecond int `toml:"scrub_mb_per_s" kind:"mb"`
	// ScrubInterval is the time between two rounds of that reading. Zero: a day.
	ScrubInterval time.Duration `toml:"scrub_interval"`
	// FindingsAfter is how long a consumer's problem must last to become a finding. Zero: a minute.
	FindingsAfter time.Duration `toml:"findings_after"`

	NATS    NATS    `toml:"nats"`
	MQTT    MQTT    `toml:"mqtt"`
	Monitor Monitor `toml:"monitor"`
	HTTP    HTTP    `toml:"http"`
	Log     Log     `toml:"log"`
	Cluster Cluster `toml:"cluster"`

	Quarantine Quarantine `toml:"quarantine"`

	// Stan turns on the NATS Streaming protocol. It is nil without the table.
	Stan *Stan `toml:"stan"`
	// Fleet turns on the reports to a hub. It is nil without the table.
	Fleet *Fleet `toml:"fleet"`
	// Archive turns on the continuous archive. It is nil without the table.
	Archive *Archive `toml:"archive"`

	// Users are added to those of NATS.Include.
	Users []User `toml:"user"`
	// RateLimits slow clients that publish too fast. There are none by default.
	RateLimits []RateLimit `toml:"rate_limit"`

	// Sites are those that this hub has invited. Like Hub, they need Load, which derives their streams.
	// SitePort is nil without the table, which also makes a node a hub.
	Sites    []Site    `toml:"site"`
	SitePort *SitePort `toml:"site_port"`
	// Hub is the invitation of this site. It is nil without the table.
	Hub *Hub `toml:"hub"`
	// Tunnel lets the administrators of that hub reach the members' ssh ports. It is nil without the table.
	Tunnel *Tunnel `toml:"tunnel"`

	definitions []definition.Written
	mosquitto   mosquitto
	source      source
	isTemporary bool
}

// NATS configures the embedded NATS server. Addresses are host:port.
type NATS struct {
	Listen  string `toml:"listen" kind:"address"` // for clients; port 0: a free one
	Routes  string `toml:"routes" kind:"address"` // for the other members' NATS servers; unused with one member
	Include string `toml:"include" kind:"path"`   // a file in the NATS server's own syntax; empty: none
	// CopyKbitPerSecond caps sources and mirrors across each leaf connection, in each direction; 1 kbit: 1000 bits.
	// Zero: no cap.
	CopyKbitPerSecond int `toml:"copy_kbit_per_s"`
	// Advertise is the address that clients learn for this node. Empty: see Config.ClientAddress if TLS is set,
	// and otherwise the NATS server decides.
	Advertise string    `toml:"advertise" kind:"address"`
	TLS       ClientTLS `toml:"tls"`
}

// Monitor configures the HTTP endpoint for health, metrics and status.
type Monitor struct {
	// Listen is host:port; port 0: a free one. Empty: DefaultMonitor, or port 8221 if NATS.Include has its own monitor there.
	Listen string `toml:"listen" kind:"address"`
}

// Quarantine bounds what is kept without a word of stores that were set aside.
// Beyond it the node warns; it removes nothing by itself.
type Quarantine struct {
	Stores int `toml:"stores"`
	MB     int `toml:"mb" kind:"mb"` // 1 MB: 2^20 bytes
}

// Cluster says who belongs together.
type Cluster struct {
	Name             string `toml:"name"`
	Listen           string `toml:"listen" kind:"address"` // host:port for the other members' mesh connections
	SecretFile       string `toml:"secret_file" kind:"path"`
	WhenMajorityLost string `toml:"when_majority_lost" kind:"word"` // Continue, Wait, or empty: see ContinueWhenLost
	TLS              TLS    `toml:"tls"`
	// Members is the same list on every node. It contains this node, unless IsMember is false.
	Members []Member `toml:"member"`
	// PreviousSecretFile holds a secret that a starting node also accepts, until every member has
	// the secret in SecretFile.
	PreviousSecretFile string `toml:"previous_secret_file" kind:"path"`
	// AvoidLeading makes this member lead only while no other member can do so as well, and keeps its
	// client address from being advertised. It still votes, and stores all data.
	AvoidLeading bool `toml:"avoid_leading"`
}

// TLS names the files (PEM) of operator certificates, in the place of a secret:
// all of them or none.
type TLS struct {
	Cert string `toml:"cert" kind:"path"` // this node's certificate; it has the member's name as a DNS name
	Key  string `toml:"key" kind:"path"`
	CA   string `toml:"ca" kind:"path"` // the authority that signed every member's certificate
}

// Member is one line of the member list.
type Member struct {
	Name   string `toml:"name"`
	Mesh   string `toml:"mesh" kind:"address"`   // host:port at which the others reach its mesh
	Routes string `toml:"routes" kind:"address"` // host:port at which the others reach its NATS routes
	// Leaving marks a member that is to be removed. It is no part of the list that the members agree
	// on, but the node stays connected with it, and starts no empty cluster without having heard it.
	Leaving bool `toml:"leaving" json:"-"`
	// Host gives Mesh and Routes their defaults, with DefaultMeshPort and DefaultRoutesPort.
	Host string `toml:"host" kind:"address" json:"-"`
}

// Overrides are the values of command line flags; an empty one changes nothing.
type Overrides struct {
	Store     string
	Listen    string
	MQTT      string
	Mosquitto string `json:",omitempty"`
	Monitor   string
	HTTP      string `json:",omitempty"`
	LogLevel  string
	LogFormat string

	StoreKeyFile string

	// NATSInclude replaces nats.include, and NoMQTTListen removes mqtt.listen. The container image needs them for other servers' files.
	NATSInclude  string `json:",omitempty"`
	NoMQTTListen bool   `json:",omitempty"`

	// OtherMachine tells checks that the file is meant for another machine; see Config.ForOtherMachine.
	OtherMachine bool

	// Copy is read in the place of Original, which is the configuration or a file that it names. Both may be empty.
	Copy, Original string
	// DefaultStore is the store of a configuration that names none. Empty: see Default.
	DefaultStore string
}

// Default is the configuration of a node without a file: a durable one-node
// cluster on loopback. The store is the folder that systemd made for the
// service ($STATE_DIRECTORY), or else DefaultStore in the working directory.
func Default() *Config {
	c := &Config{}
	c.complete()
	return c
}

// Load reads the file (none when path is empty), puts the overrides over it,
// fills in what is left out and checks the result, also by the further checks, which
// Complain. The error is of type Errors unless the file cannot be read.
func Load(path string, overrides Overrides, further ...func(*Config)) (*Config, error) {
	return read(path, overrides, func(c *Config) { c.check(further) })
}

// Peek reads a file for a command that needs only some keys, such as monitor.listen. It fails if
// the file is malformed or one of these keys is wrong. The other values are unchecked, because
// the command's user may be unable to read the node's secret, or lack the node's environment. For the same reason
// it skips an include that the user may not read or that only a site's machines have,
// if the other files set all the keys. The key TABLE.* stands for all of a table, also for unknown keys.
func Peek(path string, keys ...string) (*Config, error) {
	return read(path, Overrides{}, func(c *Config) {
		c.checkStore()
		c.source.checkStoreIsClear()
		c.checkAddresses()
		if !slices.ContainsFunc(keys, func(key string) bool { return c.source.lines[key] == 0 }) {
			c.source.unread = nil
		} else {
			keys = append(slices.Clip(keys), includeKey) // a missing file may have them
		}
		c.source.problems = slices.DeleteFunc(c.source.problems, func(p keyProblem) bool {
			table, _, _ := strings.Cut(p.key, ".")
			return !slices.Contains(keys, p.key) && !slices.Contains(keys, table+".*")
		})
	})
}

// PeekNames is like Peek, for a command that needs the names of the node and of its cluster.
func PeekNames(path string) (*Config, error) { return read(path, Overrides{}, (*Config).checkNames) }

// PeekMembers is like Peek, for a command that needs the member list. The file may be one that members include.
func PeekMembers(path string) (*Config, error) {
	return read(path, Overrides{}, func(c *Config) {
		c.checkNames()
		c.checkAddresses()
		c.checkMemberAddresses()
		c.source.problems = slices.DeleteFunc(c.source.problems, func(p keyProblem) bool { return !strings.HasPrefix(p.key, "cluster.member") })
		if c.source.lines["cluster.member[0]"] == 0 {
			c.source.complain("cluster", "cluster.member is missing: list the members")
		}
	})
}

// read returns a complete configuration, unless the decoder or check finds a problem.
func read(path string, overrides Overrides, check func(*Config)) (*Config, error) {
	c := &Config{}
	if overrides.Mosquitto != "" { // Reread needs them
		c.source.overrides = overrides
	}
	if path != "" {
		c.source.file, c.source.overrides = path, overrides
		text, err := os.ReadFile(c.source.root().Path)
		if err != nil {
			return nil, err
		}
		if !c.decode(plainText(text)) {
			return nil, c.source.errors()
		}
	}
	c.override(overrides)
	c.complete()
	c.derive()
	c.readMosquitto()
	check(c)
	if err := c.source.errors(); err != nil {
		return nil, err
	}
	// A node keeps its configuration. The lines of the users would take more RAM than the users, and only the checks need them.
	c.source.lines = c.source.lines.without("user[")
	return c, nil
}

// Notes lists what the operator should know about a valid configuration, such as settings that
// have no effect.
func (c *Config) Notes() []Problem { return c.source.notes }

// ForOtherMachine reports whether further checks should leave out what depends on this machine, such as its addresses.
func (c *Config) ForOtherMachine() bool { return c.source.overrides.OtherMachine }

// MakeTemporary is for a node that a command runs for its own work. Such a node demands a login even if its files have no user.
// It does not open the WebSocket and MQTT ports of nats.include, and it does not record whether it has users.
func (c *Config) MakeTemporary() { c.isTemporary = true }

// IsTemporary reports whether MakeTemporary has been called.
func (c *Config) IsTemporary() bool { return c.isTemporary }

func (c *Config) override(o Overrides) {
	c.source.pipedKey = keyOfPipe(o.StoreKeyFile)
	if o.NoMQTTListen {
		c.MQTT.Listen = ""
	}
	for _, flag := range []struct {
		name, key, value string
		target           *string
	}{
		{"--store", "store", o.Store, &c.Store},
		{"--key-file", "store_key_file", o.StoreKeyFile, &c.StoreKeyFile},
		{"--listen", "nats.listen", o.Listen, &c.NATS.Listen},
		{"--mqtt", "mqtt.listen", o.MQTT, &c.MQTT.Listen},
		{"--mosquitto", mosquittoKey, o.Mosquitto, &c.MQTT.Include},
		{"--monitor", "monitor.listen", o.Monitor, &c.Monitor.Listen},
		{"--http", "http.listen", o.HTTP, &c.HTTP.Listen},
		{"--debug", "log.level", o.LogLevel, &c.Log.Level},
		{"-c", "nats.include", o.NATSInclude, &c.NATS.Include},
		{"--log-format", "log.format", o.LogFormat, &c.Log.Format},
	} {
		if flag.value != "" {
			*flag.target = flag.value
			c.source.setByFlag(flag.key, flag.name)
		}
	}
}

// complete fills in what was left out.
func (c *Config) complete() {
	fill := func(target *string, value string) { *target = cmp.Or(*target, value) }
	if c.Store == "" {
		c.Store = c.source.defaultStore()
		c.chooseStoreInImage()
	}
	fill(&c.NATS.Listen, DefaultListen)
	if c.Monitor.Listen == "" {
		c.Monitor.Listen = c.defaultMonitor()
	}
	fill(&c.Log.Level, "info")
	fill(&c.Log.Format, LogText)
	c.ScrubMBPerSecond = cmp.Or(c.ScrubMBPerSecond, DefaultScrubMBPerSecond)
	c.Quarantine.Stores = cmp.Or(c.Quarantine.Stores, DefaultQuarantineStores)
	c.Quarantine.MB = cmp.Or(c.Quarantine.MB, DefaultQuarantineMB)
	c.completeArchive()
	if len(c.Cluster.Members) == 0 {
		fill(&c.Name, DefaultName)
		fill(&c.Cluster.Name, DefaultCluster)
		c.Cluster.Members = []Member{{Name: c.Name}}
	}
	for i := range c.Cluster.Members {
		if m := &c.Cluster.Members[i]; m.Host != "" {
			m.Host = strings.Trim(m.Host, "[]")
			fill(&m.Mesh, net.JoinHostPort(m.Host, strconv.Itoa(DefaultMeshPort)))
			fill(&m.Routes, net.JoinHostPort(m.Host, strconv.Itoa(DefaultRoutesPort)))
		}
	}
	if c.alone() { // nobody dials it
		fill(&c.Cluster.Members[0].Mesh, "127.0.0.1:0")
		fill(&c.Cluster.Members[0].Routes, "127.0.0.1:0")
	}
	if self := c.self(); self != nil {
		fill(&c.NATS.Routes, listenFor(self.Routes))
		fill(&c.Cluster.Listen, listenFor(self.Mesh))
	}
}

// listenFor is where this node listens that the others reach at the address. The name of
// a machine often means the machine alone to itself (Debian has 127.0.1.1 for it in
// /etc/hosts), so for a name it is every address. It is empty for what is no address.
func listenFor(address string) string {
	host, port, why := splitAddress(address)
	if why != "" {
		return ""
	}
	if _, err := netip.ParseAddr(host); err == nil || host == "" || host == "localhost" {
		return address
	}
	return net.JoinHostPort("0.0.0.0", strconv.Itoa(port))
}

// self is this node's line of the member list, or nil.
func (c *Config) self() *Member {
	for i := range c.Cluster.Members {
		if c.Cluster.Members[i].Name == c.Name {
			return &c.Cluster.Members[i]
		}
	}
	return nil
}

// ContinueWhenLost reports whether a new lineage may be founded from the
// survivors of a lost majority without an operator. Left to itself a node
// continues when its store lies in memory, because every power failure takes
// such a store away, and waits when it lies on a disk, because a disk that is
// missing may come back.
func (c *Config) ContinueWhenLost() bool {
	switch c.Cluster.WhenMajorityLost {
	case Continue:
		return true
	case Wait:
		return false
	}
	return c.StoreInMemory()
}

// StoreInMemory reports whether the store is on a RAM disk (tmpfs or ramfs).
func (c *Config) StoreInMemory() bool { return mounts.IsInMemory(c.Store) }
