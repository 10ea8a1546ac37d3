package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"holdfast/internal/forecast"
	"holdfast/internal/health"
	"holdfast/internal/host/unit/unitpath"
)

// Paths on a machine.
const (
	ConfigDirectory = unitpath.ConfigDirectory
	ConfigFile      = ConfigDirectory + "holdfast.toml"
	UnitDirectory   = "/etc/systemd/system/"
	ServiceFile     = UnitDirectory + "holdfast.service"
	AccountFile     = "/etc/sysusers.d/holdfast.conf"
	ProgramFile     = "/usr/local/bin/holdfast"
)

// ConfigMode is the mode of every file of a member. Each belongs to root, and to the group of the service.
const ConfigMode = 0o640

// File is a file that a machine is to have.
type File struct {
	Content []byte
	Hash    string // SHA-256, in hexadecimal
	Mode    int64  // the permission bits
}

// NewFile computes the hash of a file.
func NewFile(content []byte, mode int64) File {
	sum := sha256.Sum256(content)
	return File{Content: content, Hash: hex.EncodeToString(sum[:]), Mode: mode}
}

// Files are keyed by their absolute paths on a machine.
type Files map[string]File

// Member is what the site's directory says about one member.
type Member struct {
	Name, Host  string
	Destination string // for ssh
	Leaving     bool
	Config      Config
	Files       Files // all below ConfigDirectory
	// Shared lists the files that stand once for all members. Missing lists those that the configuration names, and
	// that the directory lacks.
	Shared, Missing []string
	// Last is the workstation's copy of the machine's record. It also has the hashes of fetched files.
	Last Record
}

// Config has the settings of a node on which the decisions depend. Its paths are those on the machine.
type Config struct {
	Name, Cluster string
	Peers         []string          // the mesh addresses of the other members
	Hosts         map[string]string // of all members, by name
	Leaving       []string          // the names of the members that are marked so
	Monitor       string
	SecretFile    string
	MeshTLS       bool
	// ReadAtStart lists the files whose new content a reload neither applies nor reports.
	ReadAtStart []string
	// ListedDirectories are those in ConfigDirectory whose files the node reads, although no setting names them.
	ListedDirectories []string
	// Site is the cluster's name at its hub, and Dial is a hash of the settings with which it connects. Both may be "".
	Site, Dial string
	// SSHPort is where the tunnel reaches this member. It is 0 without [tunnel].
	SSHPort int
	// Invited has the names of a hub's sites, and SiteAddress is where it listens for them. That address has no host if
	// it includes the member's own.
	Invited     []string
	SiteAddress string

	StoreKeyFile string // "" without one

	forecast.Storage
	NATSFile   string
	ArchiveURL string // "" without one
	// Definitions is a hash of the streams, buckets and consumers, or "" if there are none.
	Definitions  string
	AllowsShrink bool // one of them does
	// Misspellings are those of the TOML files.
	Misspellings []forecast.Misspelling
}

// keeps reports whether the configuration has a member, and does not mark it as leaving.
func (c Config) keeps(member string) bool {
	_, isListed := c.Hosts[member]
	return isListed && !slices.Contains(c.Leaving, member)
}

// Release is the program for one architecture.
type Release struct {
	Name  string // the file that it came from, or the version of the running program
	Own   bool   // it is the running program, which the operator has not asked for by name
	Arch  string // as GOARCH
	Files Files  // ProgramFile, AccountFile, the units, and whatever else an archive has
	// MaxLevel is the highest cluster level that the program supports, or 0 before release 1.1.
	MaxLevel int
	// Format is "deb" or "rpm" for a package, and Package is then its file.
	Format  string
	Package []byte
}

// Machine is what was observed on a member's machine.
type Machine struct {
	// Unreachable is the reason why nothing was observed, or "".
	Unreachable string

	Arch    string // as GOARCH
	Manager string // the format of the system's packages: "deb", "rpm" or ""
	// Program is the path of the installed program, or "". Every path but ProgramFile belongs to a package.
	Program              string
	ProgramHash, Version string
	RunningHash          string // of the program that the service runs, or ""
	Enabled              bool   // the service starts at boot
	Backups              bool   // a backup timer is on, or the operator has masked it

	HostKeys []string // of its sshd, each with its type
	Ports    []int    // on which any program listens for TCP; nil if that is unknown

	Trial   Trial
	Record  Record
	Files   map[string]Found // of the paths that the member, its release or the record names; and all TOML files
	Config  *Config          // nil if there is none, or if it cannot be read
	Storage Storage          // of the directories that the member's new configuration names
	Service
}

// Found is a file on a machine.
type Found struct {
	Hash    string
	Content []byte // nil for a large file, and outside /etc
	Secured bool   // it has ConfigMode, and belongs to root and to the group of the service
	Default bool   // it is as the package or the archive installed it
}

// Service is the state of a machine's service at one moment.
type Service struct {
	Running bool    // it has a process
	PID     int     // of that process, or 0
	Failed  bool    // its process has ended by itself
	Status  *Status // nil if the node does not respond, or is stopping
}

// Status has the fields of `holdfast status --json` that the decisions need.
type Status struct {
	Name           string         `json:"name"`
	Cluster        string         `json:"cluster"`
	Version        string         `json:"version"`
	Role           string         `json:"role"`
	Serving        bool           `json:"serving"`
	Waiting        string         `json:"waiting"`
	Shortage       string         `json:"shortage"`
	StoreBytes     int64          `json:"store_bytes"`
	DataBytes      *int64         `json:"data_bytes"` // nil before release 0.8
	Members        []MemberStatus `json:"members"`
	ListChange     string         `json:"member_list_change"`
	SecretRotation string         `json:"secret_rotation"`
	Level          int            `json:"level"`
	MaxLevel       int            `json:"max_level"`
	Reloads        *uint64        `json:"reloads"` // nil before release 0.5
	ReloadFailed   bool           `json:"reload_failed"`
	RestartKeys    []string       `json:"restart_keys"`
	Uplinks        []Uplink       `json:"uplinks"`

	Archives []ArchiveStatus  `json:"archives"`
	Problems []health.Problem `json:"problems"`
}

// ArchiveStatus is one archive of a node.
type ArchiveStatus struct {
	Target string `json:"target"`
	Index  uint64 `json:"index"`
	Error  string `json:"error"`
	// WrittenObjects counts the node's own writes since its start.
	WrittenObjects uint64 `json:"written_objects"`
}

// MemberStatus is one member as a node sees it.
type MemberStatus struct {
	Name      string  `json:"name"`
	State     string  `json:"state"`
	Address   string  `json:"address"`
	Connected bool    `json:"connected"`
	Votes     bool    `json:"votes"`
	Unrouted  string  `json:"unrouted"`
	Reason    string  `json:"reason"`
	Lag       *uint64 `json:"lag"`
}

// Serves reports whether the node's clients can use JetStream.
func (s Service) Serves() bool { return s.Status != nil && s.Status.Serving }

// Leads reports whether the node says that it is the leader.
func (s Service) Leads() bool { return s.Status != nil && s.Status.Role == "leader" }

func isConfig(path string) bool { return strings.HasPrefix(path, ConfigDirectory) }
